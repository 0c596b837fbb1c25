package listener

import (
	"log/slog"
	"sync/atomic"

	"github.com/apache/rocketmq-client-go/v2/rlog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

// LogTo sends the log of the RocketMQ client to l, or to slog.Default() if l is nil, and keeps message bodies and
// properties out of it. Call it once, before you create the first consumer, producer or admin, because it sets
// unguarded globals of the client. Without it, the client keeps its own logger, which prints message bodies, and the
// first listener that starts logs a warning.
//
// Fields become attributes. The client's frequent info lines become debug messages, and so do the harmless errors
// caused by txmsg.Publisher.Start. A fatal message is logged at slog.LevelError+4 and does not end the process. Set the
// level and the output in the handler of l; rlog.SetLogLevel does nothing.
//
// The client swallows most panics inside its own goroutines. To log them, set primitive.DefaultPanicHandler.
func LogTo(l *slog.Logger) {
	skipLoggerWarning.Store(true)
	rlog.SetLogger(push.NewLogger(l))
}

// skipLoggerWarning is set by LogTo and by the first warning. It is global, like the client's logger.
var skipLoggerWarning atomic.Bool

// warnOfClientLogger logs a warning if LogTo was not called, once for the whole process.
func (l *base) warnOfClientLogger() {
	skip := skipLoggerWarning.Swap(true)
	if !skip {
		l.core.Log.Warn("dedup: the RocketMQ client may write message bodies to its log: " +
			"call listener.LogTo before you create the consumer")
	}
}
