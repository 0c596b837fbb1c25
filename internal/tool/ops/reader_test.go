package ops_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

var errDown = errors.New("down")

// faulty is a store that asks a function before each call, and fails the call with the function's error.
type faulty struct {
	*memstore.Store
	fault func(ctx context.Context, call string) error
}

func (s *shop) memory() *memstore.Store { return s.records.(*memstore.Store) }

// failing returns a store that fails one kind of call, such as "scan" or "claim key", with err.
func (s *shop) failing(broken string, err error) faulty {
	return faulty{s.memory(), func(_ context.Context, call string) error {
		if call == broken {
			return err
		}
		return nil
	}}
}

// hanging returns a store that never responds to one kind of call.
func (s *shop) hanging(broken string) faulty {
	return faulty{s.memory(), func(ctx context.Context, call string) error {
		if call == broken {
			<-ctx.Done()
		}
		return ctx.Err()
	}}
}

func kindOf(k store.Key) string {
	if k.CountsRuns() {
		return "bookkeeping"
	}
	return "key"
}

func (f faulty) Get(ctx context.Context, k store.Key) (store.Record, error) {
	if err := f.fault(ctx, "get"); err != nil {
		return store.Record{}, err
	}
	return f.Store.Get(ctx, k)
}

func (f faulty) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	if err := f.fault(ctx, "scan"); err != nil {
		return store.Page{}, err
	}
	return f.Store.Scan(ctx, q)
}

func (f faulty) Forget(ctx context.Context, k store.Key) error {
	if err := f.fault(ctx, "forget "+kindOf(k)); err != nil {
		return err
	}
	return f.Store.Forget(ctx, k)
}

func (f faulty) Claim(ctx context.Context, claims []store.Claim) {
	claims[0].Err = f.fault(ctx, "claim "+kindOf(claims[0].Key))
	if claims[0].Err == nil {
		f.Store.Claim(ctx, claims)
	}
}

func (f faulty) Settle(ctx context.Context, settlements []store.Settlement) {
	s := &settlements[0]
	s.Err = f.fault(ctx, s.End.String()+" "+kindOf(s.Key))
	if s.Err == nil {
		f.Store.Settle(ctx, settlements)
	}
}

func (f faulty) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	call := "get metadata"
	if kind, _, _ := strings.Cut(groups[0], " "); kind == "processes" || kind == "scopes" {
		call = "get reports"
	}
	if err := f.fault(ctx, call); err != nil {
		return nil, err
	}
	return f.Store.GetMetadata(ctx, groups)
}

func (f faulty) PutMetadata(ctx context.Context, entries []store.Metadata) error {
	if err := f.fault(ctx, "put metadata"); err != nil {
		return err
	}
	return f.Store.PutMetadata(ctx, entries)
}

func (s *shop) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// entry returns the entry of the key "1".
func (s *shop) entry() ops.Entry {
	s.Helper()
	e, err := s.Get(s.Context(), key("1"))
	s.check(err)
	return e
}

// saveMetadata saves an entry about the key "1".
func (s *shop) saveMetadata(name, text string) {
	s.Helper()
	saved := store.Metadata{Group: status.KeyGroup(key("1")), Name: name, Text: text, Retention: time.Hour}
	s.check(s.memory().PutMetadata(s.Context(), []store.Metadata{saved}))
}

// reach gives the key "1" a status, through the message 1.
func (s *shop) reach(status ops.Status) {
	s.Helper()
	s.deliver("1", 1, map[ops.Status]error{ops.Retrying: errBug, ops.Dead: dedup.Permanent(errBug)}[status])
	if status == ops.Absent {
		s.check(s.memory().Forget(s.Context(), key("1")))
	}
}

func TestEveryReadTimesOutAfterTwentySeconds(t *testing.T) {
	get := func(s *shop) error {
		_, err := s.Get(s.Context(), key("1"))
		return err
	}
	list := func(s *shop) error {
		_, _, err := s.Select(s.Context(), everything)
		return err
	}
	search := func(s *shop) error {
		a, _ := ops.New(s.hanging("get reports"), ops.Options{Broker: s})
		_, err := a.Messages(s.Context(), key("1"), 0)
		return err
	}
	for call, reads := range map[string][]func(*shop) error{
		"get": {get}, "scan": {list}, "get reports": {get, list, search}, "get metadata": {get, list},
	} {
		inShop(t, func(s *shop) {
			s.reach(ops.Retrying)
			s.use(s.hanging(call))
			for i, read := range reads {
				start := time.Now()
				err := read(s)
				if took := time.Since(start); !errors.Is(err, context.DeadlineExceeded) || took != 20*time.Second {
					s.Errorf("%s in read %d: got %v after %v, want a timeout after 20s", call, i, err, took)
				}
			}
		})
	}
}

func TestAnAdminSeesOnlyItsApplication(t *testing.T) {
	inShop(t, func(s *shop) {
		other := store.Key{Application: "shipping", Topic: "orders", ID: "1"}
		s.publish(consumer{application: "shipping"})
		if _, err := s.Get(s.Context(), other); !errors.Is(err, store.ErrInvalid) {
			s.Errorf("get: got %v, want an error", err)
		}
		if _, err := s.Messages(s.Context(), other, 0); !errors.Is(err, catalog.OtherConsumer) {
			s.Errorf("messages: got %v, want an error", err)
		}
		s.reach(ops.Done)
		if got, err := s.Stats(s.Context(), time.Time{}); err != nil || len(got.Consumers) != 1 {
			s.Errorf("got %v, %v, want only the consumer of billing", got.Consumers, err)
		}
	})
}

type withJava struct{ *memstore.Store }

func (withJava) Traits() store.Traits { return store.Traits{SharesWithJava: true} }

func TestOnlyAShortenedKeyIsRejectedWithJava(t *testing.T) {
	inShop(t, func(s *shop) {
		long := strings.Repeat("x", settings.MaxPart+1)
		s.deliver(long, 1, nil)
		shortened := s.selected(everything)[0].Key
		s.use(withJava{s.memory()})
		for k, rejected := range map[store.Key]bool{key("1"): false, key(long): false, shortened: true} {
			if _, err := s.Get(s.Context(), k); (err != nil) != rejected {
				s.Errorf("%.20s: got %v, want an error: %t", k.ID, err, rejected)
			}
		}
	})
}

func TestListRejectsUnknownStatusAndHonorsCancellation(t *testing.T) {
	inShop(t, func(s *shop) {
		if _, _, err := s.Select(s.Context(), ops.Selection{Status: "lost"}); !errors.Is(err, store.ErrInvalid) {
			s.Errorf("got %v, want an error", err)
		}
		s.deliver("1", 1, nil)
		s.deliver("2", 2, nil)
		s.use(s.failing("get metadata", errDown)) // Done keys are listed without their metadata.
		for _, err := range s.List(s.Context(), everything) {
			s.check(err)
			break // Go panics if the list goes on.
		}
	})
}

func TestADeadKeyShowsTheBestKnownCause(t *testing.T) {
	inShop(t, func(s *shop) {
		if got := s.entry().Error; got != "" {
			s.Errorf("got %q for a key without a record, want no cause", got)
		}
		s.guard.MarkDead(s.Context(), dedup.Delivery{Key: key("1")}, dedup.Result{Outcome: dedup.Failed, Attempt: 1})
		got := []string{s.entry().Error}
		s.saveMetadata(status.MetaDead, "crashed")
		got = append(got, s.entry().Error)
		s.saveMetadata(status.MetaError, "bug")
		got = append(got, s.entry().Error)
		if want := []string{"unknown", "crashed", "bug"}; !slices.Equal(got, want) {
			s.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestAListOmitsTheCountersOfAttempts(t *testing.T) {
	inShop(t, func(s *shop) {
		s.reach(ops.Retrying)
		s.Admin, _ = ops.New(s.records, ops.Options{})
		if got := s.selected(everything); len(got) != 1 {
			s.Errorf("got %v, want only the business key", got)
		}
	})
}
