package dedup_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// lossy is a store that can be lost and found again. Its calls take 5 ms.
type lossy struct {
	*memstore.Store
	away store.Store // what it is while it is lost

	mu             sync.Mutex // guards what follows
	lost           bool
	asked          int                 // calls since it was lost or found
	busy, busiest  int                 // calls at the same time, and the most of them
	claims         map[store.Owner]int // by token
	claimsOfBatch  []int               // how many went together
	releasedOwners map[store.Owner]bool
}

func newLossy(t *testing.T, f *flakystore.Faults) (*fixture, *lossy) {
	l := &lossy{claims: map[store.Owner]int{}, releasedOwners: map[store.Owner]bool{}}
	b := newFixture(t, func(s store.Store) store.Store {
		l.Store = s.(*memstore.Store)
		l.away = (&flakystore.Faults{
			Before: f.Before, After: f.After, Lagging: f.Lagging, Delay: f.Delay,
		}).Wrap(s)
		return l
	})
	return b, l
}

func (l *lossy) set(lost bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lost = lost
	l.asked = 0
	l.busiest = 0
}

// goAway loses the store for d.
func (l *lossy) goAway(d time.Duration) {
	l.set(true)
	time.AfterFunc(d, func() { l.set(false) })
}

func (l *lossy) enter() (now store.Store, leave func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.asked++
	l.busy++
	l.busiest = max(l.busiest, l.busy)
	if now = l.Store; l.lost {
		now = l.away
	}
	return now, func() {
		time.Sleep(5 * time.Millisecond)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.busy--
	}
}

func (l *lossy) Claim(ctx context.Context, claims []store.Claim) {
	s, leave := l.enter()
	defer leave()
	l.mu.Lock()
	for _, c := range claims {
		l.claims[c.Owner]++
		if l.releasedOwners[c.Owner] {
			panic("a released token is claimed with")
		}
	}
	l.claimsOfBatch = append(l.claimsOfBatch, len(claims))
	l.mu.Unlock()
	s.Claim(ctx, claims)
}

func (l *lossy) Settle(ctx context.Context, settlements []store.Settlement) {
	s, leave := l.enter()
	defer leave()
	l.mu.Lock()
	for _, e := range settlements {
		if e.End == store.Release {
			l.releasedOwners[e.Owner] = true
		}
	}
	l.mu.Unlock()
	s.Settle(ctx, settlements)
}

func (l *lossy) Renew(ctx context.Context, renewals []store.Renewal) {
	s, leave := l.enter()
	defer leave()
	s.Renew(ctx, renewals)
}
