package kafkalistener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Transform consumes records and publishes new records derived from them, exactly once: Kafka commits the offsets and
// the new records together. Downstream consumers must read only committed records (kgo.FetchIsolationLevel). Transform
// needs no store and protects nothing outside Kafka; for other side effects, use a [Listener].
type Transform struct {
	Group string // consumer group

	// ID is the transactional ID of this process. It must be unique per process and stable across restarts, so that Kafka
	// can fence off a previous instance that has crashed or hung.
	ID string

	Topics []string // topics to consume

	// Make returns the records to publish for one input record, with their topics set. If it returns an error, everything
	// produced since the last commit is aborted, and retried after a second.
	Make func(context.Context, *kgo.Record) ([]*kgo.Record, error)

	Logger *slog.Logger // nil means slog.Default()

	// Metrics is optional. Run calls it once with its gauges: offset resets, and reasons why no records arrive.
	Metrics func(store.Gauger) error
}

const (
	transformRecords = 500         // the most records in one transaction
	transformTime    = time.Second // after this time a transaction accepts no more records, so that it cannot time out
	transformDelay   = time.Second // the delay after a failed transaction

	// transformStopTime limits a stop. It is the client's default transaction timeout, after which Kafka aborts anyway.
	transformStopTime = 40 * time.Second

	// transformBytes is how much is sent per flush. It keeps batches below Kafka's default limit of 1 MB.
	transformBytes = 900_000
)

// Run transforms records until ctx is done, then aborts any uncommitted work and returns nil. It returns an error if
// another process has taken over the ID, or if the outcome of a Kafka transaction is unknown. After an error, restart
// the process, but only if no other process is using the same ID. The options are the same as for [Listener.Run].
//
// After ctx is done, Run waits for Kafka for about 40 seconds, or for kgo.TransactionTimeout if that is longer.
func (t Transform) Run(ctx context.Context, o ...kgo.Opt) error {
	if t.Group == "" || t.ID == "" || len(t.Topics) == 0 || t.Make == nil {
		return errors.New("kafkalistener: transform: Group, ID, Topics and Make are required")
	}
	t.Logger = cmp.Or(t.Logger, slog.Default())
	var tx *kgo.GroupTransactSession
	reporter := health.NewReporter(t.Group, t.Logger, nil, nil, nil)
	logStart := func() { consumer.LogRunning(t.Logger, t.Group, t.Topics, "transactionalId", t.ID) }
	m := &member{
		group: t.Group, topics: t.Topics, log: t.Logger, defaults: largeRecords(), transactionalID: t.ID,
		readiness: newReadiness(reporter, logStart), history: &history{group: t.Group, store: reporter},
		connect: func(o ...kgo.Opt) (_ *kgo.Client, err error) {
			tx, err = kgo.NewGroupTransactSession(append(o, kgo.TransactionalID(t.ID))...)
			if err != nil {
				return nil, err
			}
			return tx.Client(), nil
		},
		consume: func(session context.Context, s *session) (err error) {
			timeout, _ := s.client.OptValue(kgo.TransactionTimeout).(time.Duration)
			cancel := s.abortAfter(ctx, max(timeout, transformStopTime))
			defer cancel()
			for err == nil && session.Err() == nil {
				err = t.transact(session, s, tx)
			}
			return err
		},
	}
	var err error
	if t.Metrics != nil {
		err = t.Metrics(m.readiness.Reporter)
	}
	if err == nil {
		err = m.run(ctx, o)
	}
	if err != nil {
		return fmt.Errorf("kafkalistener: transform: %w", err)
	}
	return nil
}

// transact waits for records and transforms one batch in a Kafka transaction. After an error the client is closed.
func (t Transform) transact(ctx context.Context, s *session, tx *kgo.GroupTransactSession) error {
	b := &transformBatch{Transform: t, tx: tx}
	defer func() { s.handleErrors(ctx, b.fetchErrors) }() // offsets may be reset only between transactions
	first := b.poll(ctx)
	if first == nil {
		return nil
	}
	if err := tx.Begin(); err != nil {
		return err
	}
	failed := b.publish(ctx, first)
	// Do not cancel the commit or abort: the next process would have to wait for the open transaction.
	_, err := tx.End(context.WithoutCancel(ctx), kgo.TransactionEndTry(failed == nil))
	if errors.Is(errors.Join(failed, err), kerr.UnknownTopicID) || errors.Is(err, kerr.UnknownTopicOrPartition) {
		return errRecreated
	}
	if err == nil && failed != nil && ctx.Err() == nil {
		t.Logger.Warn("dedup: a transform failed and will be retried", "consumerGroup", t.Group,
			errortext.Attr("error", failed))
		sleep.For(ctx, transformDelay)
	}
	return err // if a rebalance has aborted the transaction, the records are redelivered
}

// transformBatch holds the state of one Kafka transaction.
type transformBatch struct {
	Transform
	tx          *kgo.GroupTransactSession
	fetchErrors []kgo.FetchError
}

// poll returns the next record or nil. It polls one record at a time, because the transaction commits the offsets
// of all polled records, whether they were transformed or not.
// With a nil context it does not wait.
func (b *transformBatch) poll(ctx context.Context) *kgo.Record {
	fetches := b.tx.PollRecords(ctx, 1)
	b.fetchErrors = append(b.fetchErrors, fetches.Errors()...)
	for r := range fetches.RecordsAll() {
		return r
	}
	return nil
}

// publish transforms the given record and those already fetched after it, and produces the results. It returns the
// first error from Make or from Kafka.
func (b *transformBatch) publish(ctx context.Context, r *kgo.Record) error {
	published := kgo.AbortingFirstErrPromise(b.tx.Client())
	start := time.Now()
	unsent := 0
	for n := 1; r != nil; n++ {
		results, err := b.apply(ctx, r)
		if err != nil {
			return fmt.Errorf("%s, partition %d, offset %d: %w", r.Topic, r.Partition, r.Offset, err)
		}
		for _, m := range results {
			size := recordSize(m)
			unsent += size
			if unsent > transformBytes {
				unsent = size
				err = b.tx.Client().Flush(ctx)
			}
			if err != nil {
				return err
			}
			b.tx.Produce(ctx, m, published.Promise())
		}
		if n == transformRecords || time.Since(start) >= transformTime {
			break
		}
		r = b.poll(nil) //nolint:staticcheck // the client documents a nil context
	}
	return published.Err()
}

func (b *transformBatch) apply(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
	if r.Attrs.IsControl() {
		return nil, nil
	}
	return b.Make(ctx, r)
}
