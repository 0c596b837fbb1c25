package kafka_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// busyGroup is a group with a backlog, four workers and a distant store.
type busyGroup struct {
	*fixture
	distant *flakystore.Distant
	options kafkalistener.Options
	work    time.Duration
	size    int64

	runs      atomic.Int64
	lastStart atomic.Pointer[time.Time]
}

func newBusyGroup(t *testing.T) *busyGroup {
	b := &busyGroup{fixture: newFakeFixture(t, 4), work: 4 * time.Millisecond, size: 400}
	b.options.Parallel = 4
	b.distant = &flakystore.Distant{Store: b.store, RoundTrip: time.Millisecond}
	b.store = b.distant
	return b
}

// send publishes the records. Each has a Kafka key of its own.
func (b *busyGroup) send() {
	var records []*kgo.Record
	for i := range b.size {
		id := []byte(fmt.Sprint(i))
		records = append(records, &kgo.Record{Topic: b.orders, Key: id, Value: id})
	}
	b.must(b.client.ProduceSync(b.Context(), records...).FirstErr())
}

// join starts a member of the group, and returns the time of its first run once that has begun.
func (b *busyGroup) join() (first time.Time, stop func() error) {
	var running atomic.Int64
	began := make(chan time.Time, 1)
	stop = b.start(b.options, func(ctx context.Context, r *kgo.Record) error {
		defer running.Add(-1)
		claim, _ := dedup.FromContext(ctx)
		if got := running.Add(1); got > int64(b.options.Parallel) || claim.Attempt != 1 {
			b.Errorf("%s runs as attempt %d with %d handlers, want the first within Parallel", r.Value, claim.Attempt, got)
		}
		now := time.Now()
		b.lastStart.Store(&now)
		select {
		case began <- now:
		default:
		}
		b.runs.Add(1)
		time.Sleep(b.work)
		return nil
	})
	return <-began, stop
}

func (b *busyGroup) awaitEachRecordOnce() {
	b.Helper()
	b.eventually("all records are committed", func() bool { return b.lag() == 0 })
	if got := b.runs.Load(); got != b.size {
		b.Errorf("got %d runs, want %d", got, b.size)
	}
}

// consumeWithoutEarlyClaims lets one member run all records, and checks that it claims none of them early.
func (b *busyGroup) consumeWithoutEarlyClaims() {
	b.send()
	b.join()
	b.awaitEachRecordOnce()
	if got := b.distant.Early.Load(); got > 0 {
		b.Errorf("%d records were claimed early, want none", got)
	}
}

func TestWaitingRecordsAreClaimedEarly(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*busyGroup){
		"a worker waits for the store once for each record": func(b *busyGroup) {
			b.send()
			first, _ := b.join()
			b.awaitEachRecordOnce()
			if got := b.lastStart.Load().Sub(first) * 4 / time.Duration(b.size); got > 5100*time.Microsecond {
				b.Errorf("a record took %v, want the handler's 4ms and one round trip of 1ms", got)
			}
		},
		"not ahead of slow handlers": func(b *busyGroup) {
			b.work = 60 * time.Millisecond
			b.consumeWithoutEarlyClaims()
		},
		"not for a single worker": func(b *busyGroup) {
			b.options.Parallel = 1
			b.consumeWithoutEarlyClaims()
		},
		"not with a Verifier": func(b *busyGroup) {
			b.options.Policy.Verifier = func(context.Context, store.Key) (dedup.Verdict, error) {
				return store.VerdictUnknown, nil
			}
			b.consumeWithoutEarlyClaims()
		},
		"a drain gives the claims back": func(b *busyGroup) {
			b.send()
			_, stop := b.join()
			time.Sleep(102500 * time.Microsecond)
			b.must(stop())
			page, err := b.store.Scan(b.Context(), store.Query{Status: store.StatusRunning, Limit: 1000})
			if err != nil || len(page.Records) > 0 || b.distant.Unused.Load() == 0 {
				b.Errorf("got the claims %+v (%v) and %d released ones", page.Records, err, b.distant.Unused.Load())
			}
			b.join()
			b.awaitEachRecordOnce()
		},
		"a rebalance gives the claims back": func(b *busyGroup) {
			b.size = 8000
			b.options.Order = kafkalistener.OrderNone
			b.options.Policy.BusyWait = time.Millisecond
			b.send()
			b.join()
			b.join()
			b.awaitEachRecordOnce()
			if got := b.end(b.group + "-retry"); got > 0 {
				b.Errorf("%d records have found their keys busy, want none", got)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { test(newBusyGroup(t)) })
		})
	}
}
