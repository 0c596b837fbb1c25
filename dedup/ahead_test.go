package dedup_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// distantStore takes a millisecond for each claim and settlement.
type distantStore struct {
	store.Store
	noRelease atomic.Bool
}

func (s *distantStore) Unwrap() store.Store { return s.Store }

func (s *distantStore) Claim(ctx context.Context, claims []store.Claim) {
	time.Sleep(time.Millisecond)
	s.Store.Claim(ctx, claims)
}

func (s *distantStore) Settle(ctx context.Context, settlements []store.Settlement) {
	time.Sleep(time.Millisecond)
	if s.noRelease.Load() {
		settleBut(ctx, s.Store, settlements, store.Release, errBoom)
		return
	}
	s.Store.Settle(ctx, settlements)
}

// twoInOrder is a queue with two messages.
type twoInOrder struct {
	*testing.T
	*fixture
	distant       distantStore
	first, second dedup.Delivery
}

func (q *twoInOrder) deliverFirst(result error) {
	q.DeliverAndClaimNext(q.Context(), q.first, func(context.Context) error {
		time.Sleep(10 * time.Second)
		return result
	}, func() *dedup.Delivery { return &q.second })
}

// wantSecond delivers the second message, and checks its result and how often it waits for the store.
func (q *twoInOrder) wantSecond(outcome dedup.Outcome, attempt, calls int) {
	q.Helper()
	start := time.Now()
	r := q.Deliver(q.Context(), q.second, func(context.Context) error { return nil })
	if got := int(time.Since(start) / time.Millisecond); r.Outcome != outcome || r.Attempt != attempt || got != calls {
		q.Errorf("got %+v after %d calls, want %v in attempt %d after %d", r, got, outcome, attempt, calls)
	}
}

func (q *twoInOrder) wantRecord(status store.Status, attempt int) {
	q.Helper()
	if r, _ := q.store.Get(q.Context(), q.second.Key); r.Status != status || r.Attempt != attempt {
		q.Errorf("got the record %+v, want %v with %d attempts", r, status, attempt)
	}
}

func TestClaimingTheNextMessage(t *testing.T) {
	const absent store.Status = 0
	for name, test := range map[string]func(*twoInOrder){
		"the store is awaited once between two handlers": func(q *twoInOrder) {
			start := time.Now()
			q.deliverFirst(nil)
			if got := time.Since(start) - 10*time.Second; got != 2*time.Millisecond {
				q.Errorf("the first message waited %v for the store, want 2ms", got)
			}
			q.wantSecond(dedup.Ran, 1, 1)
			q.wantSecond(dedup.Skipped, 0, 1)
		},
		"a failure claims nothing": func(q *twoInOrder) {
			q.deliverFirst(errBoom)
			q.wantRecord(absent, 0)
		},
		"a drain claims nothing": func(q *twoInOrder) {
			q.StopWaiting()
			q.deliverFirst(nil)
			q.wantRecord(absent, 0)
		},
		"a duplicate of the first message is skipped": func(q *twoInOrder) {
			q.second.Key = q.first.Key
			q.deliverFirst(nil)
			q.wantSecond(dedup.Skipped, 0, 1)
		},
		"an unused claim is released": func(q *twoInOrder) {
			q.deliverFirst(nil)
			time.Sleep(time.Second)
			q.wantRecord(store.StatusRetrying, 0)
			q.wantSecond(dedup.Ran, 1, 2)
		},
		"Flush releases an unused claim": func(q *twoInOrder) {
			q.deliverFirst(nil)
			if err := q.Flush(q.Context()); err != nil {
				q.Error(err)
			}
			q.wantRecord(store.StatusRetrying, 0)
		},
		"a failed release is repeated at the message's turn": func(q *twoInOrder) {
			q.distant.noRelease.Store(true)
			q.deliverFirst(nil)
			time.Sleep(time.Second)
			q.distant.noRelease.Store(false)
			q.wantSecond(dedup.Ran, 1, 4)
		},
		"a short lease starts again": func(q *twoInOrder) {
			q.second.Policy = fixedLease(100 * time.Millisecond)
			q.deliverFirst(nil)
			time.Sleep(20 * time.Millisecond)
			q.wantSecond(dedup.Ran, 1, 2)
		},
		"the dead record of another message stays": func(q *twoInOrder) {
			other := dedup.Delivery{Key: q.second.Key, Message: 3}
			q.Deliver(q.Context(), other, func(context.Context) error { return dedup.Permanent(errBoom) })
			q.deliverFirst(nil)
			q.wantRecord(store.StatusDead, 1)
			q.wantSecond(dedup.Ran, 2, 3)
		},
		"an expired claim stays": func(q *twoInOrder) {
			c := store.Claim{Key: q.second.Key, Owner: store.NewOwner().For(2), Lease: time.Second, AttemptRetention: time.Hour}
			q.store.Claim(q.Context(), []store.Claim{c})
			q.deliverFirst(nil)
			q.wantRecord(store.StatusRetrying, 1)
		},
		"a batch uses the early claims of its messages": func(q *twoInOrder) {
			q.ClaimEarly(q.Context(), &q.first, &q.second)
			start := time.Now()
			results := q.DeliverBatch(q.Context(), []dedup.Delivery{q.first, q.second}, dedup.BatchOptions{
				Handler: func(context.Context, int) error { return nil },
			})
			if took := time.Since(start); took != time.Millisecond || results[1].Outcome != dedup.Ran {
				q.Errorf("got %+v after %v, want both to run with one call", results, took)
			}
		},
		"release frees only the unused claims": func(q *twoInOrder) {
			release := q.ClaimEarly(q.Context(), &q.first, &q.second)
			r := q.Deliver(q.Context(), q.first, func(context.Context) error {
				release()
				q.wantRecord(store.StatusRetrying, 0)
				_, err := q.Do(q.Context(), q.first.Key, dedup.Policy{}, nil)
				if !errors.Is(err, dedup.ErrBusy) {
					q.Errorf("got %v for a duplicate of the running message, want ErrBusy", err)
				}
				return nil
			})
			if r.Outcome != dedup.Ran {
				q.Errorf("got %+v, want a run", r)
			}
		},
		"another message with the key does not get the claim": func(q *twoInOrder) {
			q.ClaimEarly(q.Context(), &q.second)
			if _, err := q.Do(q.Context(), q.second.Key, dedup.Policy{}, nil); !errors.Is(err, dedup.ErrBusy) {
				q.Errorf("got %v, want ErrBusy", err)
			}
			q.wantSecond(dedup.Ran, 1, 1)
		},
		"a failed release is repeated, also after the lease": func(q *twoInOrder) {
			q.distant.noRelease.Store(true)
			q.ClaimEarly(q.Context(), &q.second)
			time.Sleep(5 * time.Minute)
			q.distant.noRelease.Store(false)
			time.Sleep(time.Minute)
			q.wantRecord(store.StatusRetrying, 0)
		},
		"an outage that outlasts the lease costs no attempt": func(q *twoInOrder) {
			q.distant.noRelease.Store(true)
			q.ClaimEarly(q.Context(), &q.second)
			time.Sleep(65 * time.Second)
			q.distant.noRelease.Store(false)
			q.wantSecond(dedup.Ran, 1, 4)
		},
		"crashes before its turn do not dead-letter a message": func(q *twoInOrder) {
			q.second.Policy.MaxAttempts = 1
			for range 5 {
				crashing := &distantStore{Store: q.store}
				crashing.noRelease.Store(true)
				g, err := dedup.New(crashing, dedup.Options{})
				if err != nil {
					q.Fatal(err)
				}
				dedup.ListenerGuard{Guard: g}.ClaimEarly(q.Context(), &q.second)
				time.Sleep(time.Minute)
			}
			q.second.Policy.BusyWait = time.Minute
			r := q.Deliver(q.Context(), q.second, func(context.Context) error { return nil })
			if r.Outcome != dedup.Ran || r.Attempt != 2 {
				q.Errorf("got %+v, want a run as attempt 2", r)
			}
		},
		"an earlier attempt is verified at the message's turn": func(q *twoInOrder) {
			q.Deliver(q.Context(), q.second, func(context.Context) error { return errBoom })
			q.second.Policy.Verifier = func(context.Context, store.Key) (dedup.Verdict, error) { return dedup.Happened, nil }
			q.deliverFirst(nil)
			q.wantSecond(dedup.Skipped, 2, 3)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := &twoInOrder{
					T:     t,
					first: dedup.Delivery{Key: key("a"), Message: 1, Ordered: true}, second: dedup.Delivery{Key: key("b"), Message: 2, Ordered: true},
				}
				q.fixture = newFixture(t, func(s store.Store) store.Store {
					q.distant.Store = s
					return &q.distant
				})
				test(q)
			})
		})
	}
}

// BenchmarkOrderedQueue shows the CPU time of an early claim. Its store is in memory, so there is no wait to save.
func BenchmarkOrderedQueue(b *testing.B) {
	for _, early := range []bool{false, true} {
		b.Run(fmt.Sprint("early=", early), func(b *testing.B) {
			records, _ := memstore.New(memstore.Options{}) // These options are valid.
			g, _ := dedup.New(records, dedup.Options{})
			handle := func(context.Context) error { return nil }
			next := dedup.Delivery{Key: key("first")}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				d := next
				next = dedup.Delivery{Key: key(fmt.Sprint(i))}
				if early {
					dedup.ListenerGuard{Guard: g}.DeliverAndClaimNext(b.Context(), d, handle, func() *dedup.Delivery { return &next })
				} else {
					g.Deliver(b.Context(), d, handle)
				}
			}
		})
	}
}
