// Package push has all the listener's code that depends on the internals of rocketmq-client-go's push consumer: the
// work-arounds for its bugs, and the reflection that they need. It must compile with v2.1.2 of the client, too.
//
// Start with [Factory], which installs the work-arounds through the client's options. A [Consumer] starts and stops the
// client and keeps its offsets valid. A [Sender] publishes single retries and dead letters; package listener decides
// which message gets one, and when.
//
// The comment of each work-around has a paragraph "Client bug", which names a test in clientbugs_test.go. That test
// shows the bug with the plain client, so it fails when a new version no longer needs the work-around.
package push
