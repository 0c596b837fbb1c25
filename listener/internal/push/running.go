package push

import (
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// runningConsumers has the push consumers of this process's listeners as its keys. It is global, like the table with
// which the client rejects a second consumer of a group. That check misses ours, because their instance names differ.
var runningConsumers sync.Map

// Register notes that c runs until unregister is called. It logs a warning if another consumer of the same group and
// cluster has different subscriptions, because each would then get queues that it does not read.
func Register(c any, log *slog.Logger) (unregister func()) {
	group := GroupOf(c)
	if group == "" || !IsClientConsumer(c) { // A framework hides its consumer.
		return func() {}
	}
	runningConsumers.Store(c, true)
	for other := range runningConsumers.Range {
		if GroupOf(other) == group && !maps.Equal(topicsOf(other), topicsOf(c)) && shareNameServer(other, c) {
			log.Warn("dedup: two consumers of one group in this process have different topics or tags, so both will miss "+
				"messages: subscribe to all of them with one consumer, or use different groups", "consumerGroup", group)
			break
		}
	}
	return func() { runningConsumers.Delete(c) }
}

// topicsOf returns a consumer's subscriptions without the retry topic, which the client adds when it starts.
func topicsOf(c any) map[string]consumer.MessageSelector {
	topics := Subscriptions(c)
	delete(topics, rmq.RetryPrefix+GroupOf(c))
	return topics
}

func shareNameServer(a, b any) bool {
	addresses := nameServersOf(a)
	return slices.ContainsFunc(nameServersOf(b), func(address string) bool { return slices.Contains(addresses, address) })
}
