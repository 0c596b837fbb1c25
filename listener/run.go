package listener

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/history"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// ConsumerOptions returns the options for rocketmq.NewPushConsumer. Group, namespace, batch size, retries and
// timeout are those of l, and the instance name is unique. Add your own options, such as credentials, in more;
// nameServers are host:port or http://host:port, and may be nil if more has a resolver.
//
// Unlike a consumer without these options, this one skips no message in silence:
//
//   - ConsumeFromLastOffset, the default, applies only to the first start of the group on a topic. A queue
//     that appears later is read from its oldest message.
//   - The offsets are compared with the queues every five seconds, or once a minute while a queue is idle. One that
//     is out of range is reported and moved, and a topic that was created again is read from its oldest message.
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
// If the client's built-in logger still logs at the level info and ROCKETMQ_GO_LOG_LEVEL is not set, ConsumerOptions
// logs one line through it and then limits it to errors, for the whole process. For more, call rlog.SetLogLevel
// afterwards, or use [LogTo].
func (l *base) ConsumerOptions(nameServers []string, more ...consumer.Option) []consumer.Option {
	return l.consumers.Options(nameServers, more)
}

// Run consumes until ctx ends. Make c with [DedupConcurrentListener.ConsumerOptions] and subscribe first.
//
// Run checks the store and the key settings, creates the group's retry topic, stores the offsets of a first start,
// and starts c. While it runs, it detects lost records, saves the counts for dedupctl, and deletes expired records;
// see Options.NoSweep. At the end it calls [DedupConcurrentListener.Shutdown] with
// Options.DrainTimeout, and returns that error.
//
// Run returns an error at once if the store cannot be used, if a topic, the group or a right is missing, or if
// the key setting of a topic has changed; see [key.Topic].SameKeyAs. You can then call it again. It waits up to
// 30 seconds for the brokers of each topic.
func (l *base) Run(ctx context.Context, c rocketmq.PushConsumer) error {
	ctx, finished := l.core.UntilClosed(ctx)
	defer finished()
	c = unwrap(c)
	managed := l.consumers.Current()
	switch {
	case c == nil || managed == nil:
		return errors.New("listener: run: make the consumer with rocketmq.NewPushConsumer(l.ConsumerOptions(…)...), " +
			"and pass name servers or a resolver to ConsumerOptions, not after them")
	case managed.Err() != nil:
		return fmt.Errorf("listener: run: %w", managed.Err())
	case l.gate.isStopped():
		return errors.New("listener: run: the listener was shut down: make a new one")
	}
	topics := l.subscribedTopics(c)
	if len(topics) == 0 {
		return errors.New("listener: run: subscribe to a topic first")
	}
	if l.options.BatchSize > 1 && len(topics) > l.core.HandlerCount() {
		l.core.Log.Warn("dedup: the consumer has more topics than the listener has handlers, and a callback that is not "+
			"wrapped would acknowledge retries of other topics: call the listener's Subscribe or Wrap for each topic",
			"consumerGroup", l.group)
	}
	l.reportSelectors(c)
	return l.core.Run(ctx, slices.Sorted(maps.Keys(topics)), func() error {
		if err := managed.Start(ctx, c, topics); err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("listener: run: %w", err)
		}
		close(l.ready)
		select {
		case <-l.done: // The user has called Shutdown.
			return nil
		case <-ctx.Done():
		}
		drain, cancel := context.WithTimeout(context.Background(), l.core.Options.DrainTimeout)
		defer cancel()
		if err := l.Shutdown(drain, c); !errors.Is(err, errShutDown) {
			return err
		}
		<-l.done // The user's own Shutdown is in progress, and still needs the store.
		return nil
	})
}

// Ready returns a channel that is closed when Run has started the consumer.
func (l *base) Ready() <-chan struct{} { return l.ready }

// Probes returns the HTTP handler for liveness and readiness probes; mount it at /healthz and at /readyz. The first
// always answers 200. The second answers 200 from when Run has started the consumer until the drain begins, and 503
// otherwise. It calls no server and needs no login. An outage of the store or the broker changes neither answer.
func (l *base) Probes() http.Handler { return l.core.Probes(l.ready) }

// subscribedTopics returns the selectors of the consumer's subscriptions by topic, without the namespace.
func (l *base) subscribedTopics(c Subscriber) map[string]consumer.MessageSelector {
	topics := map[string]consumer.MessageSelector{}
	all := push.Subscriptions(c)
	if all == nil { // c is the user's wrapper, so only the topics from the listener's Subscribe are known.
		for _, topic := range l.core.Topics() {
			topics[topic] = Tags()
		}
	}
	for topic, selector := range all {
		if !strings.HasPrefix(topic, rmq.RetryPrefix+rmq.InNamespace(l.options.Namespace, l.group)) {
			topics[strings.TrimPrefix(topic, rmq.InNamespace(l.options.Namespace, ""))] = selector
		}
	}
	return topics
}

// reportSelectors lets Watch save the consumer's subscriptions for audits.
func (l *base) reportSelectors(c Subscriber) {
	l.core.SetSelectors(func() map[string]history.Selector {
		wrapped := push.Subscriptions(c) == nil
		selectors := map[string]history.Selector{}
		for topic, s := range l.subscribedTopics(c) {
			switch tags := rmq.SplitTags(s.Expression); {
			case wrapped || s.Type == consumer.SQL92:
				selectors[topic] = history.Selector{Unknown: true}
			case slices.Contains(tags, "*"):
				selectors[topic] = history.Selector{}
			default:
				selectors[topic] = history.Selector{Tags: tags}
			}
		}
		return selectors
	})
}

// Watch detects lost records and saves the counts for dedupctl until ctx ends; see [dedup.Guard.Watch].
// Run does this itself. Call Watch only if you start the consumer yourself.
func (l *base) Watch(ctx context.Context) error { return l.core.Watch(ctx) }

// Stopper is the part of a push consumer that Shutdown needs; rocketmq.PushConsumer is one. If it has a method
// Suspend, as rocketmq.PushConsumer has, Shutdown calls that first, so that no more messages are pulled.
type Stopper interface{ Shutdown() error }

// Shutdown is for consumers that you start yourself; Run calls it otherwise. It starts no more handlers, lets the
// running ones finish and be recorded, and then stops c. The rest of the group takes over its other messages at once.
// Messages that wait for the store, also for their record, are given back at once and lose no retry.
//
// If ctx ends first, the contexts of the running handlers are cancelled with cause [dedup.ErrDraining] and c is
// stopped. The error tells how many were still running; their messages come again after their lease and lose no
// retry. It also tells how many successes the store has not recorded; the log names their keys.
//
// The listener cannot be used again. Further calls return an error.
func (l *base) Shutdown(ctx context.Context, c Stopper) error {
	if c == nil {
		return errors.New("listener: shutdown: the consumer is nil")
	}
	if !l.gate.close() {
		return errShutDown
	}
	defer close(l.done)
	c = unwrap(c)
	push.StopPulling(c)
	errDrain := l.core.Drain(ctx, l.gate.runningCount, l.gate.idle)
	errStop := l.stop(c)
	return errors.Join(errDrain, errStop, l.core.Guard.Flush(ctx))
}

var errShutDown = errors.New("listener: shutdown was called before")

// stop shuts the push consumer down, and then unblocks the callbacks that are waiting in consumeUnlessDraining.
func (l *base) stop(c Stopper) error {
	defer close(l.gate.stopped)
	push.AwaitOffsets()
	shutdown := push.Shutdown
	if managed := l.consumers.Current(); managed != nil {
		shutdown = managed.Shutdown
	}
	if err := shutdown(c); err != nil {
		return fmt.Errorf("listener: shutdown of the consumer: %w", err)
	}
	return nil
}
