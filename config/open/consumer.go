package open

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// Run consumes all of c's topics with handler h until ctx is done, and then drains; see
// [listener.DedupConcurrentListener.Run]. Create l with [Listener] from the same configuration. If startup fails, the
// error starts with "rocketmq".
func Run(ctx context.Context, c config.Config, l listener.Listener, h listener.Handler) error {
	p, err := PushConsumer(c, l)
	if err != nil {
		return err
	}
	for _, t := range c.Topics {
		if err := p.Subscribe(t.Name, consumer.MessageSelector{}, l.Each(h)); err != nil {
			return err
		}
	}
	err = l.Run(ctx)
	select {
	case <-l.Ready():
		return err
	default:
		return connect.ExplainRocketMQ(err)
	}
}

// PushConsumer returns the push consumer that c describes, for the listener of the same configuration. Use it
// instead of [Run] if topics have different handlers or transactions: subscribe, then call the listener's Run.
//
// If c has tags other than "*" for a topic, subscribe to it with an empty selector or "*" to get those tags. Subscribe
// also accepts a selector with the same tags, and returns an error for any other. For other topics, it uses your
// selector unchanged.
//
// With rocketmq.tls, every RocketMQ client in the process uses TLS, because the client's TLS setting is global.
func PushConsumer(c config.Config, l listener.Listener) (rocketmq.PushConsumer, error) {
	if err := connect.ValidateRocketMQ(c); err != nil {
		return nil, err
	}
	p, err := l.NewPushConsumer(consumerOptions(c)...)
	if err != nil {
		return nil, fmt.Errorf("rocketmq.name_servers: %w", err)
	}
	return &configuredConsumer{PushConsumer: p, topics: slices.Clone(c.Topics)}, nil
}

// configuredConsumer is a push consumer that subscribes to the tags in the configuration.
type configuredConsumer struct {
	rocketmq.PushConsumer
	topics []config.Topic
}

// Subscribe applies the configured tags of the topic, if there are any.
func (c *configuredConsumer) Subscribe(topic string, selector consumer.MessageSelector, cb listener.Callback) error {
	i := slices.IndexFunc(c.topics, func(t config.Topic) bool { return t.Name == topic })
	if i < 0 || selectsAll(c.topics[i].Tags) {
		return c.PushConsumer.Subscribe(topic, selector, cb)
	}
	tags := c.topics[i].Tags
	byTag := selector.Type == "" || selector.Type == consumer.TAG
	agrees := selectsAll(selector.Expression) || slices.Equal(sortedTags(selector.Expression), sortedTags(tags))
	if !byTag || !agrees {
		return fmt.Errorf("topics[%d].tags: the configuration selects %q for topic %s, but Subscribe got a different "+
			"selector: pass an empty selector, or remove the setting", i, tags, topic)
	}
	return c.PushConsumer.Subscribe(topic, listener.Tags(tags), cb)
}

// selectsAll reports whether a tag expression is blank or "*".
func selectsAll(expression string) bool {
	expression = strings.TrimSpace(expression)
	return expression == "" || expression == "*"
}

// sortedTags returns the distinct tags of an expression, including those that [listener.Tags] adds for non-ASCII tags.
func sortedTags(expression string) []string {
	var tags []string
	for tag := range strings.SplitSeq(listener.Tags(expression).Expression, "||") {
		tag = strings.TrimSpace(tag)
		if tag != "" {
			tags = append(tags, tag)
		}
	}
	slices.Sort(tags)
	return slices.Compact(tags)
}

// defaultPullSize is how many messages the client asks a broker for by default. A batch is never larger than one pull.
const defaultPullSize = 32

// consumerOptions returns the RocketMQ client options that the listener does not set, such as the credentials.
func consumerOptions(c config.Config) []consumer.Option {
	m := c.RocketMQ
	from := consumer.ConsumeFromLastOffset
	if m.ConsumeFrom == "first" {
		from = consumer.ConsumeFromFirstOffset
	}
	options := []consumer.Option{
		consumer.WithNameServer(m.NameServers),
		consumer.WithCredentials(connect.Credentials(m)),
		consumer.WithConsumeFromWhere(from),
		consumer.WithPullBatchSize(int32(max(m.ConsumeMessageBatchMaxSize, defaultPullSize))),
		consumer.WithConsumeGoroutineNums(m.ConsumeGoroutines),
	}
	if m.InstanceName != "" {
		options = append(options, consumer.WithInstance(m.InstanceName))
	}
	if m.TLS { // WithTls(false) would turn TLS off for all clients of the process
		withTLS, _ := backport.WithTLS[consumer.Option]() // connect.ValidateRocketMQ rejects a client without it
		options = append(options, withTLS)
	}
	return options
}
