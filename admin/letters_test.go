//go:build go1.26

package admin_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/inventory"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/single"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// letterFixture has a broker whose messages finish their keys when they are sent.
type letterFixture struct {
	*testing.T
	admin  *admin.Admin
	store  *memstore.Store
	broker fakebroker.Broker

	mu   sync.Mutex // guards sent
	sent []uint64
}

func newLetterFixture(t *testing.T) *letterFixture {
	f := &letterFixture{T: t}
	f.store, _ = memstore.New(memstore.Options{})
	f.admin, _ = admin.New(f.store, admin.Options{Application: "g", Broker: &f.broker, Audit: slog.New(slog.DiscardHandler)})
	return f
}

func (f *letterFixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// add gives the broker a message like m, and lists it in the store like e unless e is nil.
func (f *letterFixture) add(id string, m admin.Message, e *inventory.Entry) admin.Message {
	m.Key = store.Key{Application: "g", Topic: "t", ID: id}
	m.Sequence = int64(len(f.broker.Messages) + 1)
	m.Number = uint64(m.Sequence)
	m.ID = fmt.Sprint("m", m.Number)
	m.Sent = time.Now()
	m.Stored = m.Sent
	m.Send = func(ctx context.Context) error {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.sent = append(f.sent, m.Number)
		return single.Of(f.store).CompleteWith(ctx, m.Key, store.NewOwner(), time.Hour, 0)
	}
	f.broker.Messages = append(f.broker.Messages, m)
	if e != nil {
		e.Key = cmp.Or(e.Key, m.Key)
		e.Number = m.Number
		f.check(inventory.Save(f.Context(), f.store, *e))
	}
	return m
}

func (f *letterFixture) list() admin.DeadLetters {
	d, err := f.admin.DeadLetters(f.Context(), admin.Selection{})
	f.check(err)
	return d
}

// apply returns the errors of all results.
func (f *letterFixture) apply(action admin.Action, force bool, entries ...admin.Entry) (all error) {
	c := admin.Change{Action: action, Who: "ann", Reason: "test", Force: force}
	f.check(f.admin.Apply(f.Context(), c, entries, func(r admin.Result) { all = errors.Join(all, r.Err) }))
	return all
}

func TestADeadLetterIsOpenUntilItHasRunAndNeedsForceIfItsPastIsUnknown(t *testing.T) {
	for name, c := range map[string]struct {
		inQueue bool
		entry   *inventory.Entry
		note    string
		want    error
	}{
		"in the store and the queue":  {true, &inventory.Entry{}, "", nil},
		"only in the store":           {false, &inventory.Entry{}, "not in the dead-letter queue", nil},
		"only in the queue":           {true, nil, "may have run", admin.ErrNeedsForce},
		"a conflict without a record": {true, &inventory.Entry{Conflict: true, Fingerprint: 7}, "may differ", admin.ErrNeedsForce},
		"its key has changed":         {true, &inventory.Entry{Key: store.Key{Application: "g", Topic: "t", ID: "B"}}, "", admin.ErrNeedsForce},
		"its steps are gone":          {true, &inventory.Entry{Steps: true}, "", admin.ErrNeedsForce},
		"it may have had steps":       {true, &inventory.Entry{StepsUnknown: true}, "", admin.ErrNeedsForce},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newLetterFixture(t)
				m := f.add("A", admin.Message{Dead: c.inQueue}, c.entry)
				f.broker.Messages = append(f.broker.Messages, m) // a second copy
				time.Sleep(72 * time.Hour)
				d := f.list()
				if len(d.Open) != 1 || d.Unseen != nil || !strings.Contains(d.Open[0].Message.Note, c.note) {
					t.Fatalf("got %+v, want one with the note %q", d, c.note)
				}
				if err := f.apply(admin.Replay, false, d.Open...); !errors.Is(err, c.want) || (err == nil) != (len(f.sent) == 1) {
					t.Fatalf("got %v and %d sent, want %v", err, len(f.sent), c.want)
				}
				f.check(f.apply(admin.Replay, true, f.list().Open...))
				time.Sleep(72 * time.Hour)
				if err := f.apply(admin.Replay, true, d.Open...); err == nil || len(f.sent) != 1 || len(f.list().Open) > 0 {
					t.Errorf("got %v, %d runs and %+v after the record expired, want one run and none open", err, len(f.sent), f.list())
				}
			})
		})
	}
}

func TestDeadLettersOfOneKeyAreListedEachAndRunOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLetterFixture(t)
		for range 3 {
			f.add("A", admin.Message{Dead: true}, &inventory.Entry{})
			time.Sleep(time.Second)
		}
		f.check(f.apply(admin.Dismiss, false, f.list().Open[0]))
		open := f.list().Open
		f.check(f.apply(admin.Replay, false, open...))
		if len(open) != 2 || !slices.Equal(f.sent, []uint64{2}) || len(f.list().Open) > 0 {
			t.Errorf("got %d open and the runs %v, want two, of which the first runs", len(open), f.sent)
		}
		f.broker.Err = admin.ErrIncomplete
		if f.list().Unseen == nil {
			t.Error("the list claims to be complete without the dead-letter queue")
		}
	})
}

func TestAMessageThatIsNamedByItsOffsetRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLetterFixture(t)
		m := f.add("A", admin.Message{}, nil)
		for _, c := range []struct {
			id    string
			after time.Duration
			want  error
		}{{"another", 0, admin.ErrNoMessage}, {m.ID, 0, nil}, {m.ID, 0, nil}, {m.ID, 25 * time.Hour, admin.ErrNeedsForce}} {
			time.Sleep(c.after)
			e := admin.Entry{Key: m.Key, Message: &admin.MessageRef{ID: c.id, Topic: "t", Queue: "0"}}
			if err := f.apply(admin.Replay, false, e); !errors.Is(err, c.want) {
				t.Errorf("%+v: got %v", c, err)
			}
		}
		if len(f.sent) != 1 {
			t.Errorf("got %d runs, want 1", len(f.sent))
		}
	})
}

func TestKeysOfAnOrderedConsumerAreReplayedInOrderAcrossPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLetterFixture(t)
		var entries []admin.Entry
		for i := range 1020 {
			m := f.add(fmt.Sprint(i), admin.Message{Ordered: true, OrderKey: fmt.Sprint(i % 100)}, nil)
			entries = append(entries, admin.Entry{Key: m.Key, Status: admin.Absent})
		}
		slices.Reverse(entries)
		f.check(f.apply(admin.Replay, false, entries...))
		if len(f.sent) != len(entries) || !slices.IsSorted(f.sent) {
			t.Errorf("got %v, want all in their original order", f.sent)
		}
	})
}

func TestOrderedDeadLettersAreNotReplayedInParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLetterFixture(t)
		for i, class := range []string{"timeout", "timeout", "no such order"} {
			f.add(fmt.Sprint(i), admin.Message{Dead: true, Ordered: true}, &inventory.Entry{Error: class})
			if got := f.list().ReplayTogether; got != (i == 2) {
				t.Errorf("ReplayTogether of %d: got %v", i+1, got)
			}
		}
		f.broker.Messages = f.broker.Messages[1:]
		if err := f.apply(admin.Replay, false, f.list().Open...); !errors.Is(err, admin.ErrNoMessage) || len(f.sent) > 0 {
			t.Errorf("got %v and the runs %v, want none without the first message", err, f.sent)
		}
	})
}
