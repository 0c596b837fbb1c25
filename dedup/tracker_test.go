package dedup_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/tracker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// inventoried is a guard with a running tracker, together with its store.
type inventoried struct {
	*memstore.Store
	t     *testing.T
	guard dedup.ListenerGuard
	log   lines

	down, corrupt atomic.Bool
	hangs         atomic.Bool  // heartbeats fail; reads of records and writes of metadata fail after a second
	calls         atomic.Int64 // claims, settlements, reads and look-ups
}

// track gives a guard the tracker that listeners use.
func track(g *dedup.Guard, s store.Store) *tracker.Tracker {
	return tracker.New(dedup.ListenerGuard{Guard: g}, s, tracker.Options{
		Application: key("1").Application, Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)},
		Command: func(verb string, arguments ...string) string { return fmt.Sprint("dedupctl ", verb, arguments) },
	})
}

func newInventoried(t *testing.T) *inventoried {
	s := &inventoried{Store: must(memstore.New(memstore.Options{})), t: t}
	s.guard.Guard = watchedBy(t, s, nil, &s.log)
	go track(s.guard.Guard, s).Run(t.Context())
	synctest.Wait()
	return s
}

func (s *inventoried) Claim(ctx context.Context, claims []store.Claim) {
	s.calls.Add(1)
	switch {
	case s.down.Load():
		setResults(claims, store.ClaimResult{}, errUnsent)
	case s.corrupt.Load():
		setResults(claims, store.ClaimResult{State: store.Corrupt}, nil)
	default:
		s.Store.Claim(ctx, claims)
	}
}

func (s *inventoried) Settle(ctx context.Context, settlements []store.Settlement) {
	s.calls.Add(1)
	s.Store.Settle(ctx, settlements)
}

func (s *inventoried) LookUp(ctx context.Context, queries []store.DoneQuery) {
	s.calls.Add(1)
	s.Store.LookUp(ctx, queries)
}

func (s *inventoried) LoadSteps(ctx context.Context, k store.Key, o store.Owner) (store.Steps, error) {
	s.calls.Add(1)
	return s.Store.LoadSteps(ctx, k, o)
}

func (s *inventoried) Get(ctx context.Context, k store.Key) (store.Record, error) {
	s.calls.Add(1)
	if s.fails() {
		return store.Record{}, errUnsent
	}
	return s.Store.Get(ctx, k)
}

func (s *inventoried) PutMetadata(ctx context.Context, items []store.Metadata) error {
	if s.fails() {
		return errUnsent
	}
	return s.Store.PutMetadata(ctx, items)
}

func (s *inventoried) Heartbeat(ctx context.Context, h store.Heartbeat) ([]store.HeartbeatReply, error) {
	if s.hangs.Load() {
		return nil, errUnsent
	}
	return s.Store.Heartbeat(ctx, h)
}

func (s *inventoried) fails() bool {
	if s.hangs.Load() {
		time.Sleep(time.Second)
		return true
	}
	return s.down.Load()
}

func (s *inventoried) deliver(d dedup.Delivery, err error) dedup.Result {
	return s.guard.Deliver(s.t.Context(), d, returning(err))
}

func (s *inventoried) giveUp(d dedup.Delivery) {
	s.guard.MarkDead(s.t.Context(), d, s.deliver(d, errBoom))
}

func numbered(number uint64) dedup.Delivery {
	return dedup.Delivery{
		Key: key("1"), Message: number, MessageID: fmt.Sprint("m", number), Fingerprint: 1,
		Policy: dedup.Policy{OnStoreDown: dedup.RetryLater, Retention: 5 * time.Minute},
	}
}

func TestEveryKindOfDeadLetterIsCountedLoggedAndListed(t *testing.T) {
	for name, c := range map[string]struct {
		stage func(*inventoried, dedup.Delivery)
		want  string
	}{
		"it used up its retries": {func(s *inventoried, d dedup.Delivery) {
			s.deliver(d, errBoom)
			time.Sleep(time.Minute)
			s.giveUp(d)
		}, "m1 open error;"},
		"it failed permanently in an earlier delivery": {func(s *inventoried, d dedup.Delivery) {
			s.deliver(d, dedup.Permanent(dedup.WithClass("bug", errBoom)))
			s.giveUp(d)
		}, "m1 open bug;"},
		"it has no key": {func(s *inventoried, d dedup.Delivery) {
			d.Key.ID = ""
			d.Err = dedup.WithClass("no key", errBoom)
			s.giveUp(d)
		}, "m1 open no key;"},
		"the store was down": {func(s *inventoried, d dedup.Delivery) {
			s.down.Store(true)
			s.giveUp(d)
		}, "m1 open store error;"},
		"the record was damaged": {func(s *inventoried, d dedup.Delivery) {
			s.corrupt.Store(true)
			s.giveUp(d)
		}, "m1 open damaged record;"},
		"another message was running": {func(s *inventoried, d dedup.Delivery) {
			s.Claim(s.t.Context(), []store.Claim{{Key: d.Key, Owner: store.NewOwner(), Lease: time.Hour, AttemptRetention: time.Hour}})
			s.giveUp(d)
		}, "m1 open key busy;"},
		"the mark was not saved": {func(s *inventoried, d dedup.Delivery) {
			r := s.deliver(d, errBoom)
			s.down.Store(true)
			s.guard.MarkDead(s.t.Context(), d, r)
		}, "m1 open error;"},
		"the mark was saved at the second call": {func(s *inventoried, d dedup.Delivery) {
			r := s.deliver(d, errBoom)
			s.down.Store(true)
			for s.guard.RecordDead(s.t.Context(), d, r) != nil {
				s.down.Store(false)
			}
		}, "m1 open error;"},
		"another message has failed since": {func(s *inventoried, d dedup.Delivery) {
			s.giveUp(d)
			s.giveUp(numbered(2))
		}, "m1 open error;m2 open error;"},
		"another message is done since": {func(s *inventoried, d dedup.Delivery) {
			s.giveUp(d)
			s.deliver(numbered(2), nil)
		}, "m1 resolved error;"},
		"another message is done with another fingerprint": {func(s *inventoried, d dedup.Delivery) {
			s.deliver(numbered(2), nil)
			d.Fingerprint++
			s.giveUp(d)
		}, "m1 open conflict;"},
	} {
		inBubble(t, name, func(t *testing.T) {
			s := newInventoried(t)
			c.stage(s, numbered(1))
			s.down.Store(false)
			time.Sleep(6 * time.Minute) // Done records expire meanwhile.
			got := ""
			for _, e := range must(status.ReadInventory(t.Context(), s, "")).Entries {
				got += fmt.Sprintf("%s %s %s;", e.MessageID, e.State, e.Error)
			}
			logged := strings.Count(s.log.String(), `level=ERROR msg="dedup: moving a message to the dead-letter queue"`)
			if n := strings.Count(c.want, ";"); got != c.want || logged != n {
				t.Errorf("got %q, %d logged, want %q", got, logged, c.want)
			}
			open := float64(strings.Count(c.want, "open"))
			gauges := s.guard.Gauges()
			if !slices.ContainsFunc(gauges, func(g store.Gauge) bool { return g.Name == "open_dead_letters" && g.Value == open }) {
				t.Errorf("got %v, want %v open dead letters", gauges, open)
			}
		})
	}
}

func TestASuccessCostsTwoStoreCallsAndNoEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newInventoried(t)
		s.deliver(numbered(1), nil)
		time.Sleep(2 * time.Minute)
		if list := must(status.ReadInventory(t.Context(), s, "")); s.calls.Load() != 2 || len(list.Entries) != 0 {
			t.Errorf("got %d calls and %+v, want a claim, a settlement and no entry", s.calls.Load(), list)
		}
	})
}

func TestADeadLetterAndItsStepsLastTwoWeeks(t *testing.T) {
	final := dedup.Permanent(errBoom)
	for name, c := range map[string]struct {
		first, second error // The second delivery calls no step.
		unclaimed     bool
	}{
		"it used up its retries":          {errBoom, errBoom, false},
		"it failed permanently":           {final, nil, false},
		"a later run failed permanently":  {errBoom, final, false},
		"its last delivery did not claim": {errBoom, nil, true},
	} {
		for _, ordered := range []bool{false, true} {
			inBubble(t, fmt.Sprint(name, ", ordered ", ordered), func(t *testing.T) {
				s := must(memstore.New(memstore.Options{}))
				g := watchedBy(t, s, nil, &lines{})
				track(g, s)
				payments := 0
				pay := func(ctx context.Context) error {
					dedup.StepOnce(ctx, "pay", func(context.Context) (int, error) { payments++; return 0, nil })
					return c.first
				}
				d := numbered(1)
				d.Ordered = ordered
				g.Deliver(t.Context(), d, pay)
				last := d
				if c.unclaimed {
					last.Err = errBoom
				}
				dedup.ListenerGuard{Guard: g}.MarkDead(t.Context(), last, g.Deliver(t.Context(), last, returning(c.second)))

				// Neither a conflict, a duplicate nor a rewind shortens the time.
				conflict := numbered(2)
				conflict.Fingerprint++
				for _, later := range []dedup.Delivery{conflict, numbered(3), d} {
					g.Deliver(t.Context(), later, returning(errBoom))
				}
				time.Sleep(14*24*time.Hour - time.Minute)
				r := g.Deliver(t.Context(), numbered(4), pay)
				entries := must(status.ReadInventory(t.Context(), s, "")).Entries
				if !r.HandlerFailed || payments != 1 || len(entries) != 1 || !entries[0].Steps {
					t.Errorf("got %v, %d payments and %+v, want a run, one payment and an entry with steps", r.Outcome, payments, entries)
				}
			})
		}
	}
}

func TestUnclaimedDeadLettersDoNotEachWaitForHungStore(t *testing.T) {
	for _, id := range []string{"", "1"} {
		inBubble(t, "key "+id, func(t *testing.T) {
			s := newInventoried(t)
			s.down.Store(true)
			s.hangs.Store(true)
			var waited time.Duration
			for n := range uint64(100) {
				d := numbered(n + 1)
				d.Key.ID = id
				r := s.deliver(d, nil)
				start := time.Now()
				s.guard.MarkDead(t.Context(), d, r)
				waited += time.Since(start)
			}
			s.down.Store(false)
			s.hangs.Store(false)
			time.Sleep(5 * time.Second)
			entries := must(status.ReadInventory(t.Context(), s, "")).Entries
			dead := slices.DeleteFunc(entries, func(e status.Failure) bool { return !e.Dead() })
			if waited > 20*time.Second || len(dead) != 100 {
				t.Errorf("got a wait of %v and %d dead letters, want a few seconds and 100", waited, len(dead))
			}
		})
	}
}

// rejectsKeyMetadata is a store that never saves a key's last error, as when too many keys fail.
type rejectsKeyMetadata struct{ *memstore.Store }

func (s rejectsKeyMetadata) PutMetadata(ctx context.Context, items []store.Metadata) error {
	if strings.HasPrefix(items[0].Group, "key ") {
		return errUnsent
	}
	return s.Store.PutMetadata(ctx, items)
}

func TestARetryingMessageIsListedEvenIfItsErrorIsNotSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := rejectsKeyMetadata{must(memstore.New(memstore.Options{}))}
		g := watchedBy(t, s, nil, &lines{})
		go track(g, s).Run(t.Context())
		synctest.Wait()
		g.Deliver(t.Context(), numbered(1), returning(errBoom))
		time.Sleep(5 * time.Second)
		if list := must(status.ReadInventory(t.Context(), s, "")); len(list.Entries) != 1 {
			t.Errorf("got %+v, want one entry", list)
		}
	})
}
