package kafkalistener

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// requestDelay is the delay before a request to Kafka is repeated.
const requestDelay = time.Second

// forward sends a retry or a dead letter until Kafka accepts it, and then lets the original's offset be committed.
// It gives up only when the partition is revoked, so a failed send does not cause the handler to run again.
// event is nil for a retry.
func (r *run) forward(it *item, c *kgo.Record, event *consumer.DeadEvent) {
	p := it.partition
	r.sending.RLock()
	err := send(p.client, c)
	r.sending.RUnlock()
	if err != nil {
		defer r.readiness.Block(fmt.Sprint(p.topic, "/", p.partition))()
		r.consumer.Log.Error("dedup: a retry or dead letter could not be sent, so its partition is blocked (retrying): "+
			"check that the topic exists, is writable, and has a large enough max.message.bytes",
			"consumerGroup", r.group, "to", c.Topic, "topic", p.topic, "queue", p.partition, "offset", it.offset,
			"error", err)
	}
	for released := false; err != nil && !released; {
		time.Sleep(requestDelay)
		lock := r.sendLockAfter(err)
		lock.Lock()
		released = r.scheduler.released(p)
		err = send(p.client, c)
		lock.Unlock()
	}
	event.Report(err == nil)
	if err != nil {
		r.scheduler.retryAfter(it, 0)
		return
	}
	r.scheduler.finish(it)
}

// sendLockAfter returns the lock for repeating a send that failed with err. Kafka rejects a whole batch because of
// one record, so the record is sent alone. A timeout is the exception, because all sends would then wait for the broker
// that does not respond.
func (r *run) sendLockAfter(err error) sync.Locker {
	if errors.Is(err, context.DeadlineExceeded) {
		return r.sending.RLocker()
	}
	return &r.sending
}

func send(client *kgo.Client, r *kgo.Record) error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	err := produce(ctx, client, r)
	if errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.UnknownTopicOrPartition) {
		client.PurgeTopicsFromProducing(r.Topic) // otherwise the client rejects the topic once it is recreated
	}
	return err
}

// produce is like ProduceSync, but it also returns when ctx ends while the record is in flight.
func produce(ctx context.Context, client *kgo.Client, r *kgo.Record) error {
	sent := make(chan error, 1)
	own := cloneRecord(r) // The client and its hooks change the record.
	client.Produce(ctx, own, func(_ *kgo.Record, err error) { sent <- err })
	select {
	case err := <-sent:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
