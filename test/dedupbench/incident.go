package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The classes of the errors in an incident. A tenth of the dead letters have each of the first two with the suffix 0,
// and another tenth with the suffix 1, so that two builds of the tool can each change their own.
const (
	toReplay     = "bug"
	toDismiss    = "void"
	deadClass    = "declined"
	retriedClass = "bank-busy"
)

// incident is a running consumer group with failed orders. The orders are numbered from 0: first come the dead letters,
// then the done orders, the retrying ones, and one running order for each build. Messages counts the first two kinds.
type incident struct {
	workload
	dead, retrying int

	records store.Store
	handled atomic.Int64 // how often the handler has run
	fixed   atomic.Bool  // the handler no longer fails
}

func (in *incident) key(order int) store.Key {
	return store.Key{Application: in.Group, Topic: in.Topic, ID: "order-" + strconv.Itoa(order)}
}

// start starts the consumer in tasks, and returns when all failures are listed. The topic must already be filled. The
// consumer runs until ctx ends, and calls fail with its error.
func (in *incident) start(ctx context.Context, tasks *sync.WaitGroup, fail func(error)) (err error) {
	if in.records, err = openStore(ctx, in.workload, new(roundTrips)); err != nil {
		return err
	}
	c := config.Default()
	c.Application = in.Group
	c.RocketMQ.Group = in.Group
	c.RocketMQ.NameServers = []string{in.NameServer}
	c.RocketMQ.ConsumeFrom = "first"
	c.RocketMQ.ConsumeMessageBatchMaxSize = 32
	c.Store.Type = inMemory // It needs no address. The listener uses in.records instead.
	c.Topics = []config.Topic{{Name: in.Topic, Key: "keys"}}
	l, err := open.Listener(c, in.records, open.Options{Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)}})
	if err != nil {
		return err
	}
	tasks.Go(func() { fail(open.Run(ctx, c, l, in.handle)) })
	if err := until(ctx, func() (bool, error) { return in.handled.Load() >= int64(in.Messages), nil }); err != nil {
		return err
	}
	in.fixed.Store(true)
	if err := in.addUnfinished(ctx); err != nil {
		return err
	}
	return until(ctx, func() (bool, error) { return in.isReported(ctx) })
}

// isReported reports whether the store has the consumer's counts and all failures.
func (in *incident) isReported(ctx context.Context) (bool, error) {
	a, err := ops.New(in.records, ops.Options{Application: in.Group})
	if err != nil {
		return false, err
	}
	stats, err := a.Stats(ctx, time.Now().Add(-time.Hour))
	if err != nil || stats.Total.Ran < int64(in.Messages-in.dead) || stats.Total.Dead < int64(in.dead) {
		return false, err
	}
	list, err := status.ReadInventory(ctx, in.records, in.Group)
	return len(list.Entries)+list.MissingDead+list.MissingRetrying >= in.dead+in.retrying, err
}

func (in *incident) handle(_ context.Context, m *primitive.MessageExt) error {
	defer in.handled.Add(1)
	_, order := parseBody(m.Body)
	if order >= in.dead || in.fixed.Load() {
		return nil
	}
	class := deadClass
	if own := []string{toReplay + "0", toReplay + "1", toDismiss + "0", toDismiss + "1"}; order%10 < len(own) {
		class = own[order%10]
	}
	err := fmt.Errorf("charge order-%d: the bank returned %d", order, 401+order%3)
	return dedup.Permanent(dedup.WithClass(class, err))
}

// addUnfinished writes the retrying and the running keys. They have no messages, because retries would change the
// records during the measurement.
func (in *incident) addUnfinished(ctx context.Context) error {
	list := status.NewWriter(in.records, in.Group, store.NewOwner())
	var claims []store.Claim
	var releases []store.Settlement
	for i := range in.retrying + maxBuilds {
		k := in.key(in.Messages + i)
		owner := store.NewOwner()
		claims = append(claims, store.Claim{Key: k, Owner: owner, Lease: time.Hour, AttemptRetention: time.Hour})
		if i < in.retrying {
			releases = append(releases, store.Settlement{Key: k, Owner: owner, End: store.Release, Retention: time.Hour})
			list.AddMetadata(k, status.MetaError, status.JoinError(retriedClass, ""), time.Hour)
			list.AddRetrying(status.Failure{Key: k, Number: uint64(i + 1), Error: retriedClass}, time.Hour)
		}
	}
	var errs []error
	in.records.Claim(ctx, claims)
	for _, c := range claims {
		errs = append(errs, c.Err)
	}
	in.records.Settle(ctx, releases)
	for _, r := range releases {
		errs = append(errs, r.Err)
	}
	return errors.Join(errors.Join(errs...), list.Send(ctx))
}

// until polls a condition until it holds, it fails or ctx ends.
func until(ctx context.Context, holds func() (bool, error)) error {
	for {
		if done, err := holds(); done || err != nil {
			return err
		}
		if !sleep.For(ctx, 20*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}
