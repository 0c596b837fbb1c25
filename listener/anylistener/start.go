package anylistener

import "context"

// Start calls Run in the background. It returns nil when messages can run, or the reason why they cannot.
// The context limits only the start; call Close to stop. Start does not wait for consume to reach the
// broker. If consume returns before Close, the listener stops, logs an error and fails the readiness probe.
func (l *Listener) Start(ctx context.Context, consume func(context.Context) error) error {
	return l.consumer.Lifecycle.Start(ctx, l.ready, func(ctx context.Context) error { return l.Run(ctx, consume) })
}

// Close stops the listener, and waits for the running handlers as Run does at its end. After Start, it returns the
// error with which the listener ended. If you have called Run, that call ends and returns the error instead.
// You may call Close at any time and more than once, but not from a handler. The store stays open.
func (l *Listener) Close() error {
	defer l.stopCalls(nil) // If Run was never called, messages are still waiting for it.
	return l.consumer.Lifecycle.Close()
}
