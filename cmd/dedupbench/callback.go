package main

import (
	"context"
	"errors"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// guard protects a handler for the group of a stage.
type guard func(s stage, handle listener.Handler) (listener.Callback, error)

// open connects one of our own contenders to its store. The warm-up and the run that counts
// share the connections.
func open(ctx context.Context, s stage, calls *roundTrips) (guard, error) {
	rows, err := openOrders(ctx, s, calls)
	if err != nil {
		return nil, err
	}
	switch {
	case s.Contender == plainName:
		return func(_ stage, handle listener.Handler) (listener.Callback, error) {
			return each(rows.alone(handle)), nil
		}, nil
	case s.Contender == handName && s.Store == inMySQL:
		java, err := newJavaSQL(ctx, s, calls)
		return func(s stage, handle listener.Handler) (listener.Callback, error) {
			return each(java.once(s.Group, rows.alone(handle))), nil
		}, err
	case s.Contender == handName:
		client := redis.NewClient(redisOptions(s, calls))
		return func(s stage, handle listener.Handler) (listener.Callback, error) {
			return each(setNX(client, s.Prefix, handle)), nil
		}, nil
	}
	records, err := openStore(ctx, s, calls)
	return func(s stage, handle listener.Handler) (listener.Callback, error) {
		o := listener.Options{Key: key.Keys(), BatchSize: s.Batch, Guard: dedup.Options{Linger: s.Linger}}
		l, err := listener.NewDedupConcurrentListener(s.Group, records, o)
		if err != nil {
			return nil, err
		}
		if s.Transact {
			return l.Tx(rows.within(handle)), nil
		}
		return l.Each(handle), nil
	}, err
}

// each takes one message after the other.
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

var errConsuming = errors.New("another consumer has it")

// setNX is what people write who need it today: SETNX in front and SET behind.
func setNX(client *redis.Client, prefix string, handle listener.Handler) listener.Handler {
	return func(ctx context.Context, m *primitive.MessageExt) error {
		name := prefix + m.GetKeys()
		fresh, err := client.SetNX(ctx, name, "CONSUMING", time.Minute).Result()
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
