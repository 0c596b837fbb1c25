package push

// PrivateField returns the address of an unexported field of the client.
func PrivateField[T any](root any, path ...string) *T {
	return pointerTo[T](privateField(root, path...))
}

// EndHeartbeats is the first step of Shutdown.
var EndHeartbeats = endHeartbeats

// SendHeartbeat does what the timer of a consumer's client does every 30 seconds.
func SendHeartbeat(c any) {
	heartbeatSenderOf(c).SendHeartbeatToAllBrokerWithLock()
}

// LeaveGroup is the last step of Shutdown.
var LeaveGroup = leaveGroup

// HasDroppedQueue reports whether the offset monitor can see that a push consumer has given up a queue.
func HasDroppedQueue(c any) bool {
	for _, q := range processQueuesOf(c).Range {
		if q.(processQueue).IsDroppd() {
			return true
		}
	}
	return false
}
