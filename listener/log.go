package listener

import (
	"log/slog"
	"sync/atomic"

	"github.com/apache/rocketmq-client-go/v2/rlog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

// LogTo redirects the RocketMQ client's logs to l, or to slog.Default() if l is nil. Call it once, before creating any
// consumer, producer or admin, because it sets unsynchronized globals.
//
// Message bodies and properties are removed from the client's logs with or without LogTo, except for the keys and tags
// in trace data. Only a logger that you pass to rlog.SetLogger receives them, and the listener then logs a warning.
//
// Log fields become slog attributes. The client's noisy info messages are logged at debug level, as are the harmless
// errors caused by txmsg.Publisher.Start. Fatal messages are logged at slog.LevelError+4 and do not exit the process.
// Configure the level and output on l's handler; rlog.SetLogLevel has no effect.
//
// The client swallows most panics inside its own goroutines. To log them, set primitive.DefaultPanicHandler.
func LogTo(l *slog.Logger) {
	rlog.SetLogger(push.NewLogger(l))
}

// warnedAboutLogger is global, like the client's logger.
var warnedAboutLogger atomic.Bool

// warnAboutClientLogger logs a warning if the client's logger receives message bodies, once per process.
func (l *base) warnAboutClientLogger(c Stopper) {
	if !push.IsClientConsumer(c) || !push.MayLogBodies() { // Without a client, nothing else reads its logger.
		return
	}
	warned := warnedAboutLogger.Swap(true)
	if !warned {
		l.core.Log.Warn("dedup: the RocketMQ client may write message bodies to its log: " +
			"call listener.LogTo instead of rlog.SetLogger, before creating the consumer")
	}
}
