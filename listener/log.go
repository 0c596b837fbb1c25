package listener

import (
	"log/slog"

	"github.com/apache/rocketmq-client-go/v2/rlog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

// LogTo sends the log of the RocketMQ client to l, or to slog.Default() if l is nil. Call it
// once, before you make the first consumer, producer or admin: it sets unguarded globals of
// the client.
//
// Fields become attributes. Levels stay, except that the harmless errors caused by txmsg.Publisher.Start become
// debug messages. A fatal message is logged at slog.LevelError+4 and does not end the process. Message bodies and
// properties stay out of the log. Set level and output in the handler of l; rlog.SetLogLevel does nothing.
//
// The client swallows most panics inside its own goroutines. To log them, set primitive.DefaultPanicHandler.
func LogTo(l *slog.Logger) { rlog.SetLogger(push.NewLogger(l)) }
