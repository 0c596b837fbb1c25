package reconcile_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/reconcile"
)

func TestOnlyTheLatestKeysAreRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory(t)
		w := newWorld()
		for _, id := range ids(100) {
			abandon(t, s, id)
			w.setVerdict(id, store.NotHappened)
		}
		r := reconciler(t, s, w, reconcile.Options{}.WithPages(1, 100))
		r.Remember(10)
		for range 4 {
			time.Sleep(time.Hour)
			if got := passed(t, r); got.Retried != 100 || r.Remembered() > 20 {
				t.Errorf("got %+v and %d notes, want 100 retries and at most 20 notes", got, r.Remembered())
			}
		}
		r.Remember(100)
		for _, want := range []int64{100, 100, 100, 0, 0} {
			time.Sleep(time.Hour)
			if got := passed(t, r); got.Retried != want || got.GivenUp != 100-want || r.Remembered() != 100 {
				t.Errorf("got %+v and %d notes, want %d retries and 100 notes", got, r.Remembered(), want)
			}
		}
	})
}
