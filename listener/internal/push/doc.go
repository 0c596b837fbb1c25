// Package push contains all the listener code that depends on the internals of rocketmq-client-go's push consumer: the
// workarounds for its bugs, and the reflection that they need. It must compile with v2.1.2 of the client, too.
//
// Start with [Factory], which installs the workarounds through the client's options. A [Consumer] starts and stops the
// client and keeps its offsets valid. A [Sender] publishes individual retries and dead letters; package listener
// decides when to send them. A [Retrier] publishes the retries of a whole batch in place of the client.
//
// Each workaround is documented in a "Client bug" paragraph that names a test in clientbugs_test.go. That test
// reproduces the bug with the plain client, so it fails when a new version no longer needs the workaround.
package push
