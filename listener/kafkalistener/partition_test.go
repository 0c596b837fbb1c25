package kafkalistener

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

func TestARecordBlocksOnlyIfALaterOneWaitsForIt(t *testing.T) {
	client, err := kgo.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for name, c := range map[string]struct {
		order Order
		keys  string // one record for each letter; - has no key, and 0 an empty one
		want  bool
	}{
		"it is alone":                       {OrderKey, "a", false},
		"other Kafka keys follow":           {OrderKey, "abc", false},
		"its Kafka key follows":             {OrderKey, "aba", true},
		"other keys have filled the window": {OrderKey, "abcd", true},
		"both have no Kafka key":            {OrderKey, "--", true},
		"only the first has no Kafka key":   {OrderKey, "-a", false},
		"the other has an empty Kafka key":  {OrderKey, "-0", false},
		"only Kafka keys are ordered":       {OrderKeyOnly, "--", false},
		"its Kafka key follows, too":        {OrderKeyOnly, "a-a", true},
		"it is alone in its partition":      {OrderPartition, "a", false},
		"its partition has another key":     {OrderPartition, "ab", true},
	} {
		s := newScheduler(Options{Order: c.order, Window: 4, Parallel: 1, BufferMB: 1}, neverPaused)
		var items []*item
		for _, key := range []byte(c.keys) {
			it := &item{record: &kgo.Record{Key: []byte{key}}}
			if special, found := map[byte][]byte{'-': nil, '0': {}}[key]; found {
				it.record.Key = special
			}
			s.reserve(client, topicPartition{"orders", 0}, it)
			items = append(items, it)
		}
		s.add(items)
		if got := items[0].WaitsFor(consumer.Position{}); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// The tests in test/kafka cannot cover this, because kfake gives all partitions of a topic the same replica count.
func TestTheReplicationFactorIgnoresAReassignment(t *testing.T) {
	for name, c := range map[string]struct {
		replicas map[string][]int // the count of each partition, by topic
		want     int
	}{
		"a partition has extra replicas": {map[string][]int{"orders": {2, 4, 2}}, 2},
		"another topic has more":         {map[string][]int{"orders": {4, 2}, "refunds": {3, 3}}, 3},
		"no topic exists":                {nil, 0},
	} {
		found := kadm.TopicDetails{}
		for topic, counts := range c.replicas {
			partitions := kadm.PartitionDetails{}
			for i, n := range counts {
				partitions[int32(i)] = kadm.PartitionDetail{Replicas: make([]int32, n)}
			}
			found[topic] = kadm.TopicDetail{Partitions: partitions}
		}
		if got := replicationFactor(found, "orders", "refunds"); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func neverPaused(string) bool { return false }
