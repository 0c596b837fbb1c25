package push

// PrivateField returns the address of an unexported field of the client.
func PrivateField[T any](root any, path ...string) *T {
	return pointerTo[T](privateField(root, path...))
}
