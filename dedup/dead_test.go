package dedup_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

var (
	errRejected = &store.Error{Class: store.NotRetryable, Err: errBoom}
	errUnsent   = &store.Error{Class: store.NotApplied, Err: errBoom}
	failedOnce  = dedup.Result{Outcome: dedup.Failed, Attempt: 1}
)

func inBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// storeCall names a kind of call, such as "claim" or "release", for one key.
type storeCall struct {
	op  string
	key store.Key
}

// scripted is a guard on a database in which chosen calls fail. It takes one claim per call.
type scripted struct {
	store.Store
	store.Transactor
	db     *database
	guard  dedup.ListenerGuard
	log    strings.Builder
	faults map[storeCall]func(context.Context) error
}

func newScripted() *scripted {
	db := &database{Store: must(memstore.New(memstore.Options{}))}
	s := &scripted{Store: db, Transactor: db, db: db, faults: map[storeCall]func(context.Context) error{}}
	s.guard.Guard = must(dedup.New(s, dedup.Options{
		CallTimeout: time.Second, Logger: slog.New(slog.NewTextHandler(&s.log, nil)),
	}))
	return s
}

func (s *scripted) on(op string, k store.Key, fault func(context.Context) error) {
	s.faults[storeCall{op, k}] = fault
}

func (s *scripted) fault(ctx context.Context, op string, k store.Key) error {
	if fault := s.faults[storeCall{op, k}]; fault != nil {
		return fault(ctx)
	}
	return ctx.Err()
}

func (s *scripted) Claim(ctx context.Context, claims []store.Claim) {
	claims[0].Err = s.fault(ctx, "claim", claims[0].Key)
	if claims[0].Err == nil {
		s.db.Claim(ctx, claims)
	}
}

func (s *scripted) Settle(ctx context.Context, settlements []store.Settlement) {
	for i, one := range settlements {
		settlements[i].Err = s.fault(ctx, one.End.String(), one.Key)
		if settlements[i].Err == nil {
			s.db.Settle(ctx, settlements[i:i+1])
		}
	}
}

func (s *scripted) Get(ctx context.Context, k store.Key) (store.Record, error) {
	if err := s.fault(ctx, "get", k); err != nil {
		return store.Record{}, err
	}
	return s.db.Get(ctx, k)
}

// wantState compares a summary of the record of k; "" means that there is no record.
func (s *scripted) wantState(t *testing.T, k store.Key, want string) {
	t.Helper()
	got := ""
	if r, err := s.db.Get(t.Context(), k); err == nil {
		got = fmt.Sprintf("%v for %.0fh, message %d", r.Status, r.ExpiresIn.Hours(), r.Owner.Message())
		if r.Runs > 0 {
			got += fmt.Sprint(", runs ", r.Runs)
		}
		if r.Owner.IsDead() {
			got += ", marked"
		}
	}
	if got != want {
		t.Errorf("%v: got %q, want %q", k, got, want)
	}
}

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// inTurn returns a function that returns the errors one by one, and then nil.
func inTurn(errs ...error) func(context.Context) error {
	return func(context.Context) (err error) {
		if len(errs) > 0 {
			err = errs[0]
			errs = errs[1:]
		}
		return err
	}
}

func orderedMessage(number uint64) dedup.Delivery {
	d := dedup.Delivery{Key: key("1"), Message: number, Ordered: true, Policy: keptForAWeek}
	d.Policy.OnStoreDown = dedup.RetryLater
	return d
}

func TestADeadLetterMarksOnlyAKeyThatItHasHeld(t *testing.T) {
	for name, c := range map[string]struct {
		result   dedup.Result
		ordered  bool
		key, own string
	}{
		"it failed":           {failedOnce, false, "retrying for 168h, message 7, marked", ""},
		"it failed in order":  {failedOnce, true, "dead for 168h, message 7, marked", "dead for 168h, message 0"},
		"it never had a turn": {dedup.Result{Outcome: dedup.Deferred}, true, "", "dead for 168h, message 0"},
		"it succeeded":        {dedup.Result{Outcome: dedup.Ran, Attempt: 1}, true, "", ""},
		"it lost its lease":   {dedup.Result{Outcome: dedup.Failed, Attempt: 1, Err: dedup.ErrLeaseLost}, false, "", ""},
	} {
		inBubble(t, name, func(t *testing.T) {
			for _, p := range []dedup.Policy{keptForAWeek, {Retention: time.Hour, AttemptRetention: 168 * time.Hour}} {
				s := newScripted()
				d := dedup.Delivery{Key: key("1"), Message: 7, Ordered: c.ordered, Policy: p}
				ended, cancel := context.WithCancel(t.Context())
				cancel()
				for range 2 {
					if err := s.guard.RecordDead(ended, d, c.result); err != nil {
						t.Error(err)
					}
					s.on("dead letter", d.Key.OfDeadLetter(7), mustNotRun(t))
				}
				s.wantState(t, d.Key, c.key)
				s.wantState(t, d.Key.OfDeadLetter(7), c.own)
			}
		})
	}
}

func TestADeadLetterLeavesTheClaimOfAnotherMessageAlone(t *testing.T) {
	for name, age := range map[string]time.Duration{"running": 0, "expired": 2 * time.Second} {
		inBubble(t, name, func(t *testing.T) {
			s := newScripted()
			s.Claim(t.Context(), []store.Claim{
				{Key: key("1"), Owner: store.NewOwner().For(8), Lease: time.Second, AttemptRetention: time.Hour},
			})
			time.Sleep(age)
			s.on("dead letter", key("1"), mustNotRun(t))
			before := must(s.Get(t.Context(), key("1")))
			err := s.guard.RecordDead(t.Context(), orderedMessage(7), failedOnce)
			if got := must(s.Get(t.Context(), key("1"))); got != before || err != nil {
				t.Errorf("got %+v, %v, want %+v", got, err, before)
			}
		})
	}
}

func TestRecordingADeadLetterIsRetriedWhileThatCanHelp(t *testing.T) {
	d := orderedMessage(7)
	own := d.Key.OfDeadLetter(7)
	for name, c := range map[string]struct {
		call  storeCall
		fault func(context.Context) error
		took  time.Duration
		want  error
	}{
		"a short outage":         {storeCall{"claim", d.Key}, inTurn(errUnsent, errUnsent), 400 * time.Millisecond, nil},
		"a long outage":          {storeCall{"claim", d.Key}, hang, 3 * time.Second, context.DeadlineExceeded},
		"the key is taken over":  {storeCall{"dead letter", d.Key}, inTurn(store.ErrNotOwner), 0, nil},
		"the mark is rejected":   {storeCall{"dead letter", d.Key}, inTurn(errRejected), 0, errRejected},
		"the lookup is rejected": {storeCall{"claim", own}, inTurn(errRejected), 0, errRejected},
		"the record is rejected": {storeCall{"dead letter", own}, inTurn(errRejected), 0, errRejected},
	} {
		inBubble(t, name, func(t *testing.T) {
			s := newScripted()
			s.faults[c.call] = c.fault
			start := time.Now()
			err := s.guard.RecordDead(t.Context(), d, failedOnce)
			took := time.Since(start)
			dead := must(s.guard.IsDeadLetter(t.Context(), d))
			if !errors.Is(err, c.want) || took != c.took || dead != (c.want == nil) {
				t.Errorf("got %v after %v and dead: %t, want %v after %v", err, took, dead, c.want, c.took)
			}
		})
	}
}

func TestAFailedMarkIsLoggedAndDoesNotBlockTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted()
		track(s.guard.Guard, s)
		s.on("release", key("1"), returning(errRejected))
		s.guard.MarkDead(t.Context(), dedup.Delivery{Key: key("1")}, failedOnce)
		time.Sleep(2 * time.Millisecond)
		got := must(s.Get(t.Context(), key("1"))).Status
		if got != store.StatusRetrying || !strings.Contains(s.log.String(), "dedupctl get") {
			t.Errorf("got %v and the log %q, want a free key and a remedy", got, &s.log)
		}
	})
}

func TestIsDeadLetterChecksOnlyOrderedMessagesAndTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted()
		d := orderedMessage(7)
		s.on("claim", d.Key.OfDeadLetter(7), hang)
		for _, d.Ordered = range []bool{false, true} {
			if dead, err := s.guard.IsDeadLetter(t.Context(), d); dead || (err != nil) != d.Ordered {
				t.Errorf("ordered %t: got %t, %v, want an error only if ordered", d.Ordered, dead, err)
			}
		}
	})
}

func TestAnOrderedDeadLetterStaysDeadAfterADuplicateHasFailed(t *testing.T) {
	d := orderedMessage(7)
	for name, rejected := range map[string]storeCall{
		"the store works":   {},
		"one look-up fails": {"claim", d.Key.OfDeadLetter(7)},
		"one write fails":   {"dead letter", d.Key},
	} {
		inBubble(t, name, func(t *testing.T) {
			s := newScripted()
			s.guard.MarkDead(t.Context(), d, failedOnce)
			want(t, s.guard.Deliver(t.Context(), orderedMessage(8), fail), dedup.Failed, errBoom)
			s.faults[rejected] = inTurn(errRejected)
			want(t, s.guard.Deliver(t.Context(), d, mustNotRun(t)), dedup.Dead, dedup.ErrDeadLettered)
			s.wantState(t, d.Key, "dead for 168h, message 7, runs 1")
		})
	}
}

func TestAClaimIsReleasedIfItsChecksFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted()
		d := orderedMessage(7)
		want(t, s.guard.Deliver(t.Context(), d, fail), dedup.Failed, errBoom)
		s.on("claim", d.Key.OfDeadLetter(7), returning(errUnsent))
		r := s.guard.Deliver(t.Context(), d, mustNotRun(t))
		want(t, r, dedup.Deferred, errBoom)
		s.wantState(t, d.Key, "retrying for 3h, message 7, runs 1")
	})
}
