package writeback_test

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/writeback"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var errDown = errors.New("down")

// fakeStore fails, or panics, until the time upAt.
type fakeStore struct {
	store.Store
	upAt   time.Time
	panics bool
	calls  atomic.Int32
}

func (s *fakeStore) Settle(_ context.Context, settlements []store.Settlement) {
	s.calls.Add(1)
	for i := range settlements {
		switch {
		case !time.Now().Before(s.upAt):
			settlements[i].Result = store.Completed
			settlements[i].Err = nil
		case s.panics:
			panic("boom")
		default:
			settlements[i].Err = errDown
		}
	}
}

func newQueue(outage time.Duration, draining <-chan struct{}) (*writeback.Queue, *fakeStore) {
	s := &fakeStore{upAt: time.Now().Add(outage)}
	return writeback.New(s, writeback.Options{
		Limit: 2, CallTimeout: time.Second, Draining: draining, OnCall: func(error) {}, OnIdle: func(int, int) {},
	}), s
}

func entry(id int) *writeback.Entry {
	return &writeback.Entry{Key: store.Key{ID: strconv.Itoa(id)}, Retention: time.Hour, Err: errDown}
}

func TestASuccessIsRecordedWhenTheStoreIsBack(t *testing.T) {
	for _, panics := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			q, s := newQueue(time.Minute, nil)
			s.panics = panics
			e := q.Add(entry(1))
			if _, err := q.Wait(e, time.Second); err == nil || !q.Failing() {
				t.Errorf("during the outage: got %v and failing %v, want an error and true", err, q.Failing())
			}
			if result, err := q.Wait(e, time.Minute); result != store.Completed || err != nil || q.Len() != 0 {
				t.Errorf("got %v, %v and %d entries, want it completed", result, err, q.Len())
			}
		})
	}
}

func TestKeyIsQueuedOnceAndFullQueueAcceptsMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, _ := newQueue(time.Minute, nil)
		first := q.Add(entry(1))
		if queued, full := q.Status(&first.Key); q.Add(entry(1)) != first || queued != first || full {
			t.Errorf("got queued %v and full %v, want the key queued once", queued, full)
		}
		q.Add(entry(2))
		third := entry(3)
		if queued, full := q.Status(&third.Key); queued != nil || !full || q.Add(third) != third {
			t.Errorf("got queued %v and full %v, want a full queue that takes a new key", queued, full)
		}
		q.Flush(t.Context())
	})
}

func TestAThousandSuccessesTakeFewCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, s := newQueue(time.Second, nil)
		for i := range 1000 {
			q.Add(entry(i))
		}
		if left := q.Flush(t.Context()); len(left) > 0 || s.calls.Load() > 9 {
			t.Errorf("got %d left after %d calls, want none after 9 at most", len(left), s.calls.Load())
		}
	})
}

func TestAnEntryIsDroppedAfterItsRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, _ := newQueue(24*time.Hour, nil)
		e := entry(1)
		e.Retention = time.Minute
		if _, err := q.Wait(q.Add(e), 2*time.Minute); !errors.Is(err, errDown) || q.Len() != 0 {
			t.Errorf("got %v and %d entries, want %v and none", err, q.Len(), errDown)
		}
	})
}

func TestADrainEndsWaitsAndAFlushEndsRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		draining := make(chan struct{})
		close(draining)
		q, _ := newQueue(time.Hour, draining)
		if _, err := q.Wait(q.Add(entry(1)), time.Hour); !errors.Is(err, protocol.ErrDraining) {
			t.Errorf("got %v, want %v", err, protocol.ErrDraining)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		if left := q.Flush(ctx); len(left) != 1 || time.Since(start) != time.Second {
			t.Errorf("got %d left after %v, want 1 after a second", len(left), time.Since(start))
		}
		if q.Add(entry(2)) != nil {
			t.Error("a flushed queue took an entry")
		}
	})
}
