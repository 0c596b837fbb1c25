package keywait_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/keywait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// startWaiting starts a wait for a key that polls after a second, and sends how long the wait took.
func startWaiting(t *testing.T, w *keywait.Waiters, id string) <-chan time.Duration {
	took := make(chan time.Duration, 1)
	go func() {
		start := time.Now()
		if err := w.Wait(t.Context(), &store.Key{ID: id}, time.Second, time.Minute); err != nil {
			t.Error(err)
		}
		took <- time.Since(start)
	}()
	synctest.Wait()
	return took
}

func wantWait(t *testing.T, who string, took <-chan time.Duration, want time.Duration) {
	t.Helper()
	if got := <-took; got != want {
		t.Errorf("%s: got a wait of %v, want %v", who, got, want)
	}
}

func TestOnlyOneWaiterForEachKeyPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := keywait.New(nil)
		first := startWaiting(t, w, "a")
		second := startWaiting(t, w, "a")
		other := startWaiting(t, w, "b")
		if w.Len() != 3 {
			t.Errorf("got %d waiters, want 3", w.Len())
		}
		wantWait(t, "the first", first, time.Second)
		wantWait(t, "the waiter for another key", other, time.Second)
		wantWait(t, "the next poller", startWaiting(t, w, "a"), time.Second)
		wantWait(t, "the second", second, time.Minute)
		if w.Len() != 0 {
			t.Errorf("got %d waiters, want 0", w.Len())
		}
	})
}

func TestNotifyWakesAllWaitersForItsKeyAndNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := keywait.New(nil)
		first := startWaiting(t, w, "a")
		second := startWaiting(t, w, "a")
		other := startWaiting(t, w, "b")
		w.Notify(&store.Key{ID: "a"})
		wantWait(t, "the first", first, 0)
		wantWait(t, "the second", second, 0)
		wantWait(t, "a later one", startWaiting(t, w, "a"), time.Second)
		wantWait(t, "the waiter for another key", other, time.Second)
	})
}

func TestAWaitEndsWithItsContextOrADrain(t *testing.T) {
	draining := make(chan struct{})
	w := keywait.New(draining)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if err := w.Wait(canceled, &store.Key{}, time.Hour, time.Hour); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want %v", err, context.Canceled)
	}
	close(draining)
	if err := w.Wait(t.Context(), &store.Key{}, time.Hour, time.Hour); !errors.Is(err, protocol.ErrDraining) {
		t.Errorf("got %v, want %v", err, protocol.ErrDraining)
	}
}
