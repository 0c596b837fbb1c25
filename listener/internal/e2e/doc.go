// Package e2e has the system tests of package listener: whole consumers on real brokers and stores, with crashes,
// outages and chaos. A test that needs a database driver belongs here too, because "go mod tidy" puts the imports of
// the listener's own tests into the go.sum of its users.
package e2e
