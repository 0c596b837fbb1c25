package kafkalistener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	startTime = 30 * time.Second // how long Kafka may take to answer when a consumer starts
	sendTime  = 30 * time.Second // and for a record that is moved to another topic
)

// prepare creates the topics of the group that are missing.
func (r *run) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	retry, dead := r.options.RetryTopic, r.options.DeadLetterTopic
	admin := kadm.NewClient(r.client)
	topics, err := admin.ListTopics(ctx, append(slices.Sorted(maps.Keys(r.handlers)), retry, dead)...)
	if errors.Is(err, context.Canceled) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("kafkalistener: run: Kafka does not answer: check its address and the credentials: %w", err)
	}
	partitions := 1
	for name := range r.handlers {
		if partitions = max(partitions, len(topics[name].Partitions)); !topics.Has(name) {
			r.log.Warn("dedup: the topic does not exist yet", "topic", name, "consumerGroup", r.group)
		}
	}
	if r.options.Order == OrderNone && !topics.Has(retry) {
		if err := create(ctx, admin, retry, partitions); err != nil {
			return err
		}
	}
	if !topics.Has(dead) {
		if err := create(ctx, admin, dead, 1); err != nil {
			return err
		}
	}
	// With another Order its records come to their end, too.
	if r.retries = r.options.Order == OrderNone || topics.Has(retry); r.retries {
		r.client.AddConsumeTopics(retry)
	}
	return nil
}

// awaitRetries subscribes to the retry topic when the first replay has created it. A group that keeps the
// order does without it until then: one member could get that idle partition instead of one with work.
func (r *run) awaitRetries(ctx context.Context) {
	retry, look := r.options.RetryTopic, time.NewTicker(10*time.Second)
	defer look.Stop()
	for !r.retries {
		select {
		case <-ctx.Done():
			return
		case <-look.C:
		}
		topics, _ := kadm.NewClient(r.client).ListTopics(ctx, retry) // poll tells if Kafka is down
		if r.retries = len(topics[retry].Partitions) > 0; r.retries {
			r.client.AddConsumeTopics(retry)
		}
	}
}

// begin says where to read partitions without a committed offset. The retry topic is read from its start.
func (r *run) begin(ctx context.Context, at offsets) (offsets, error) {
	<-r.connected
	retries := at[r.options.RetryTopic]
	for p, offset := range retries {
		if offset == r.client.OptValue(kgo.ConsumeStartOffset) {
			retries[p] = kgo.NewOffset().AtStart()
		}
	}
	return commitEnds(ctx, r.client, at)
}

// commitEnds turns "at the end" into a committed offset. It must hold for the first start only, or each
// restart and rebalance would skip what is unfinished.
func commitEnds(ctx context.Context, client *kgo.Client, at offsets) (offsets, error) {
	for topic, partitions := range at {
		var atEnd []int32
		for p, offset := range partitions {
			if offset == kgo.NewOffset().AtEnd() {
				atEnd = append(atEnd, p)
			}
		}
		if len(atEnd) == 0 {
			continue
		}
		ends, err := kadm.NewClient(client).ListCommittedOffsets(ctx, topic)
		var last []*kgo.Record
		for _, p := range atEnd {
			end := ends[topic][p].Offset
			partitions[p] = kgo.NewOffset().At(end)
			last = append(last, &kgo.Record{Topic: topic, Partition: p, Offset: end - 1, LeaderEpoch: -1})
		}
		if err = cmp.Or(err, ends.Error()); err == nil {
			err = client.CommitRecords(ctx, last...)
		}
		if err != nil {
			return nil, err // the client joins again
		}
	}
	return at, nil
}

type offsets = map[string]map[int32]kgo.Offset

func create(ctx context.Context, admin *kadm.Client, topic string, partitions int) error {
	created, err := admin.CreateTopic(ctx, int32(partitions), -1, nil, topic)
	if err = cmp.Or(err, created.Err); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("kafkalistener: create topic %s: %w: create it yourself, or allow the user to", topic, err)
	}
	return nil
}

// send publishes a record to another topic of the group.
func (r *run) send(c *kgo.Record) bool {
	ctx, cancel := context.WithTimeout(context.Background(), sendTime)
	defer cancel()
	err := r.client.ProduceSync(ctx, c).FirstErr()
	if err != nil {
		r.log.Error("dedup: the record could not be moved to another topic; trying again", "topic", c.Topic,
			"from", Record{c}.GetProperty(headerTopic), "place", Record{c}.GetProperty(headerPlace), "error", err)
	}
	return err == nil
}
