package listener

import (
	"log/slog"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/rlog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

// ConsumerOptions returns the options for rocketmq.NewPushConsumer. Group, namespace, batch size, retries and
// timeout are those of l, and the instance name is unique. Add your own options, such as credentials, in more;
// nameServers are host:port or http://host:port, and may be nil if more has a resolver.
//
// Unlike a consumer without these options, this one skips no message in silence:
//
//   - ConsumeFromLastOffset, the default, applies only to the first start of the group on a topic. A queue
//     that appears later is read from its oldest message.
//   - Every five seconds the offsets are compared with the queues. One that is out of range is reported and
//     moved, and a topic that was created again is read from its oldest message.
//   - If an interceptor fails or panics, the messages that it has not passed on come again.
//   - The listener can send single messages to the retry topic and the dead-letter queue. So a finished message
//     does not become a dead letter with the rest of its batch, and one that finds its key taken on its last
//     retry gets all its retries again, up to 3 times. An orderly listener sends only dead letters.
//
// [DedupConcurrentListener.Run] and the listener's Subscribe refuse options that differ from those of l,
// broadcasting, a contrary WithConsumerOrder and ConsumeFromTimestamp. One listener serves one consumer.
// docs/brokers.md lists the options that work differently than with the plain client.
//
// You may call the consumer's Start instead of Run, and stop it with [DedupConcurrentListener.Shutdown]. Refused
// options then show only in the log, tags are not checked (see [Tags]), and you must not call Unsubscribe.
//
// If the client's built-in logger still logs at the level info and ROCKETMQ_GO_LOG_LEVEL is not set, it logs one line
// and is then limited to errors, for the whole process. For more, call rlog.SetLogLevel afterwards, or use [LogTo].
func (l *base) ConsumerOptions(nameServers []string, more ...consumer.Option) []consumer.Option {
	return l.consumers.Options(nameServers, more)
}

// Tags returns the selector for messages with one of the given tags. Use it with the push consumer's own Subscribe
// if a tag is not ASCII: the client alone would get no message with such a tag. The listener's Subscribe needs none.
func Tags(tags ...string) consumer.MessageSelector {
	// Run reports a bad tag.
	s, _ := push.BrokerSelector(consumer.MessageSelector{Expression: strings.Join(tags, " || ")})
	return s
}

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
