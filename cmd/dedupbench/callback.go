package main

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// callbackFactory builds a consumer's callback: the handler wrapped in the deduplication being benchmarked.
type callbackFactory func(s workload, handle listener.Handler) (listener.Callback, error)

// newCallbackFactory connects to the store once, and returns a factory whose callbacks share those connections: one
// callback for the warm-up and one for the measured run.
func newCallbackFactory(ctx context.Context, s workload, calls *roundTrips) (callbackFactory, error) {
	rows, err := openOrders(ctx, s, calls)
	if err != nil {
		return nil, err
	}
	switch {
	case s.Candidate == plainName:
		return func(_ workload, handle listener.Handler) (listener.Callback, error) {
			return each(rows.withInsert(handle)), nil
		}, nil
	case s.Candidate == handName && s.Store == inMySQL:
		java, err := newJavaSQL(ctx, s, calls)
		return func(s workload, handle listener.Handler) (listener.Callback, error) {
			return each(java.deduplicate(s.Group, rows.withInsert(handle))), nil
		}, err
	case s.Candidate == handName:
		client := closeAfter(ctx, redis.NewClient(redisOptions(s, calls)))
		return func(s workload, handle listener.Handler) (listener.Callback, error) {
			return each(setNX(client, s.Prefix, time.Minute, handle)), nil
		}, nil
	}
	records, err := openStore(ctx, s, calls)
	return func(s workload, handle listener.Handler) (listener.Callback, error) {
		o := listener.Options{Key: key.Keys(), BatchSize: s.Batch}
		if s.Fingerprint {
			o.Topics = []key.Topic{{Name: orderTopic, Fingerprint: key.Keys()}}
		}
		if s.Retention > 0 {
			o.Policy = dedup.Policy{Retention: s.Retention, MaxConsumeTime: s.Retention * 3 / 4}
			if s.Batch > 1 { // the retention must outlast 16 retries of a batch
				o.Policy.MaxConsumeTime = s.Retention / 20
			}
			o.DelayLevels = []time.Duration{s.retryDelay()}
			o.Guard.Logger = slog.New(slog.DiscardHandler)
		}
		l, err := listener.NewDedupConcurrentListener(s.Group, records, o)
		if err != nil {
			return nil, err
		}
		if s.Transact {
			return l.Tx(rows.withTxInsert(handle)), nil
		}
		return l.Each(handle), nil
	}, err
}

// each returns a callback that passes the messages of a batch to the handler one after the other.
func each(handle listener.Handler) listener.Callback {
	return func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, m := range msgs {
			if err := handle(ctx, m); err != nil {
				return consumer.ConsumeRetryLater, nil
			}
		}
		return consumer.ConsumeSuccess, nil
	}
}

var errConsuming = errors.New("another consumer is running the key")

// setNX is the usual hand-written deduplication: SETNX with the given TTL before the handler, and SET after it.
func setNX(client *redis.Client, prefix string, ttl time.Duration, handle listener.Handler) listener.Handler {
	return func(ctx context.Context, m *primitive.MessageExt) error {
		name := prefix + m.GetKeys()
		fresh, err := client.SetNX(ctx, name, "CONSUMING", ttl).Result()
		if err != nil {
			return err
		}
		if !fresh {
			state, err := client.Get(ctx, name).Result()
			if err == nil && state != "CONSUMED" {
				err = errConsuming
			}
			return err
		}
		if err := handle(ctx, m); err != nil {
			return errors.Join(err, client.Del(ctx, name).Err())
		}
		return client.Set(ctx, name, "CONSUMED", 24*time.Hour).Err()
	}
}
