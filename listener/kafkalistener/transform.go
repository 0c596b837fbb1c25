package kafkalistener

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Transform reads records, and publishes the ones that it makes of them, each once: Kafka commits
// the offsets and the new records together. Readers must read committed records only
// (kgo.FetchIsolationLevel). It needs no store, and protects nothing outside Kafka: for effects
// elsewhere use a [Listener].
type Transform struct {
	Group string // consumer group

	// ID is the transactional id of this process. Each process needs its own, which stays the
	// same when it starts again: Kafka then shuts out the earlier one, even if it only hangs.
	ID string

	Topics []string // to read

	// Make returns the records to publish for one record, with their topics. After an error all
	// that was made since the last commit is taken back, and made again after a second.
	Make func(context.Context, *kgo.Record) ([]*kgo.Record, error)

	Logger *slog.Logger // nil means slog.Default()
}

const (
	transformRecords = 500         // at most in a transaction
	transformPause   = time.Second // after a failure
)

// Run transforms records until ctx ends; then it takes back what is not committed and returns nil.
// It returns an error if another process has taken over the ID, or if Kafka cannot tell how a
// transaction ended. Start the process again then, unless another one with its ID is running.
func (t Transform) Run(ctx context.Context, o ...kgo.Opt) error {
	if t.Group == "" || t.ID == "" || len(t.Topics) == 0 || t.Make == nil {
		return errors.New("kafkalistener: transform: Group, ID, Topics and Make are required")
	}
	if t.Logger == nil {
		t.Logger = slog.Default()
	}
	o = append([]kgo.Opt{kgo.WithLogger(clientLog{t.Logger})}, o...)
	var s *kgo.GroupTransactSession
	connected := make(chan struct{})
	begin := func(ctx context.Context, at offsets) (offsets, error) {
		<-connected
		return commitEnds(ctx, s.Client(), at)
	}
	s, err := kgo.NewGroupTransactSession(append(o, kgo.ConsumerGroup(t.Group), kgo.ConsumeTopics(t.Topics...),
		kgo.TransactionalID(t.ID), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.AdjustFetchOffsetsFn(begin))...)
	if err != nil {
		return fmt.Errorf("kafkalistener: transform: %w", err)
	}
	defer s.Close()
	close(connected)
	for {
		records := s.PollRecords(ctx, transformRecords).Records()
		if ctx.Err() != nil {
			return nil
		}
		if len(records) == 0 {
			continue
		}
		if err := t.transact(ctx, s, records); err != nil {
			return fmt.Errorf("kafkalistener: transform: %w", err)
		}
	}
}

// transact makes new records of some in one transaction. The error is for good.
func (t Transform) transact(ctx context.Context, s *kgo.GroupTransactSession, records []*kgo.Record) error {
	if err := s.Begin(); err != nil {
		return err
	}
	failed := t.publish(ctx, s, records)
	// A cancelled end would leave open what the next process has to wait for.
	committed, err := s.End(context.WithoutCancel(ctx), kgo.TransactionEndTry(failed == nil))
	if err != nil || committed || ctx.Err() != nil {
		return err
	}
	if failed != nil {
		t.Logger.Warn("dedup: a transform failed and is tried again", "consumerGroup", t.Group, "error", failed)
		select {
		case <-time.After(transformPause):
		case <-ctx.Done():
		}
	}
	return nil // without a failure the partitions have moved; their new owner reads the records again
}

// publish returns the first error, also of Kafka, once it has all new records.
func (t Transform) publish(ctx context.Context, s *kgo.GroupTransactSession, records []*kgo.Record) error {
	published := kgo.AbortingFirstErrPromise(s.Client())
	for _, r := range records {
		made, err := t.Make(ctx, r)
		if err != nil {
			return fmt.Errorf("%s, partition %d, offset %d: %w", r.Topic, r.Partition, r.Offset, err)
		}
		for _, m := range made {
			s.Produce(ctx, m, published.Promise())
		}
	}
	return published.Err()
}
