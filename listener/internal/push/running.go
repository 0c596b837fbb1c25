package push

import (
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// runningConsumers maps the push consumers of this process's listeners to their groups. It is global, like the table
// with which the client rejects a second consumer of a group. That check misses ours, because their instance names
// differ. The group is saved because an attached consumer writes its group field when it starts.
var runningConsumers sync.Map

// Register notes that c runs until unregister is called. It logs a warning if another consumer of the same group and
// cluster has different subscriptions, because each would then get queues that it does not read.
func Register(c any, log *slog.Logger) (unregister func()) {
	group := GroupOf(c)
	if group == "" || !IsClientConsumer(c) { // A framework hides its consumer.
		return func() {}
	}
	runningConsumers.Store(c, group)
	tags := tagsOf(c, group)
	for other, otherGroup := range runningConsumers.Range {
		if otherGroup == group && !maps.EqualFunc(tagsOf(other, group), tags, slices.Equal) && shareNameServer(other, c) {
			log.Warn("dedup: two consumers of one group in this process have different topics or tags, so both will miss "+
				"messages: subscribe to all of them with one consumer, or use different groups", "consumerGroup", group)
			break
		}
	}
	return func() { runningConsumers.Delete(c) }
}

// tagsOf returns the sorted tags of a consumer's topics, except for the retry topic, which is added at its start.
func tagsOf(c any, group string) map[string][]string {
	tags := map[string][]string{}
	for topic, selector := range Subscriptions(c) {
		tags[topic] = slices.Compact(slices.Sorted(slices.Values(rmq.SplitTags(selector.Expression))))
	}
	delete(tags, rmq.RetryPrefix+group)
	return tags
}

func shareNameServer(a, b any) bool {
	addresses := nameServersOf(a)
	return slices.ContainsFunc(nameServersOf(b), func(address string) bool { return slices.Contains(addresses, address) })
}
