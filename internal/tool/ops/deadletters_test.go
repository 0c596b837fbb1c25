package ops_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	extractor "github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// deadLetterFixture has a broker whose messages finish their keys when they are sent.
type deadLetterFixture struct {
	*testing.T
	admin  *ops.Admin
	store  *memstore.Store
	broker fakebroker.Broker

	beforeSend func() // see addSlow

	mu   sync.Mutex // guards sent
	sent []uint64
}

func newDeadLetterFixture(t *testing.T) *deadLetterFixture {
	f := &deadLetterFixture{T: t, beforeSend: func() {}}
	f.store, _ = memstore.New(memstore.Options{})
	f.use(f.store)
	return f
}

func (f *deadLetterFixture) use(s store.Store) {
	f.admin, _ = ops.New(s, ops.Options{
		Application: "g", Topics: []string{"t"}, Broker: &f.broker, ChangeLog: slog.New(slog.DiscardHandler),
	})
}

func (f *deadLetterFixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// watch reports to the store as a consumer does, which has noticed a loss of records unless that time is zero.
func (f *deadLetterFixture) watch(loss time.Time) {
	f.check(status.NewWriter(f.store, "g", store.NewOwner()).SaveCoverage(f.Context(), loss, nil))
}

// complete marks the key of m as done for an hour.
func (f *deadLetterFixture) complete(m inspect.Message, fingerprint store.Fingerprint) {
	f.check(contract.Single(f.store).CompleteWith(f.Context(), m.Key, store.NewOwner().For(m.Number), time.Hour, fingerprint))
}

func (f *deadLetterFixture) get(m inspect.Message) ops.Entry {
	e, err := f.admin.Get(f.Context(), m.Key)
	f.check(err)
	return e
}

// atOffsetZero returns the entry that an audit gives the first message of the topic.
func atOffsetZero(m inspect.Message) ops.Entry {
	return ops.Entry{Key: m.Key, Message: &ops.MessageRef{ID: m.ID, Topic: "t", Queue: "0"}}
}

// add gives the broker a message like m, and lists it in the store like e unless e is nil.
func (f *deadLetterFixture) add(id string, m inspect.Message, e *status.Failure) inspect.Message {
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
		return contract.Single(f.store).CompleteWith(ctx, m.Key, store.NewOwner(), time.Hour, 0)
	}
	f.broker.Messages = append(f.broker.Messages, m)
	if e != nil {
		e.Key = cmp.Or(e.Key, m.Key)
		e.Number = m.Number
		f.check(status.SaveDeadLetters(f.Context(), f.store, *e))
	}
	return m
}

func (f *deadLetterFixture) list() ops.DeadLetters {
	d, err := f.admin.DeadLetters(f.Context(), ops.Selection{})
	f.check(err)
	return d
}

// apply returns the errors of all results.
func (f *deadLetterFixture) apply(action ops.Action, force bool, entries ...ops.Entry) (all error) {
	c := ops.Change{Action: action, Who: "ann", Reason: "test", Force: force}
	c.NeverRan = slices.ContainsFunc(entries, func(e ops.Entry) bool { return e.Message != nil })
	f.check(f.admin.Apply(f.Context(), c, entries, func(r ops.Result) { all = errors.Join(all, r.Err) }))
	return all
}

func TestARenewedDeadLetterWithoutARecordNeedsForceAfterTwoWeeks(t *testing.T) {
	for days, want := range map[int]error{13: nil, 15: catalog.NeedsForce, 32: catalog.NeedsForce} {
		synctest.Test(t, func(t *testing.T) {
			f := newDeadLetterFixture(t)
			f.watch(time.Time{})
			f.add("A", inspect.Message{Dead: true}, &status.Failure{Error: "timeout"})
			for range days {
				time.Sleep(24 * time.Hour)
				f.watch(time.Time{})
				_, err := status.NewWriter(f.store, "g", store.NewOwner()).Resolve(t.Context())
				f.check(err)
			}
			open := f.list().Open
			if len(open) != 1 || open[0].Error != "timeout" {
				t.Fatalf("day %d: got %+v, want the dead letter with its error", days, open)
			}
			if err := f.apply(ops.Replay, false, open...); !errors.Is(err, want) {
				t.Errorf("day %d: got %v, want %v", days, err, want)
			}
		})
	}
}

func TestDeadLetterStaysOpenAndNeedsForceIfHistoryIsUnknown(t *testing.T) {
	for name, c := range map[string]struct {
		inQueue bool
		entry   *status.Failure
		note    string
		want    error
	}{
		"in the store and the queue":  {true, &status.Failure{}, "", nil},
		"only in the store":           {false, &status.Failure{}, "not in the dead-letter queue", nil},
		"only in the queue":           {true, nil, "may have run", catalog.NeedsForce},
		"a conflict without a record": {true, &status.Failure{Conflict: true, Fingerprint: 7}, "may differ", catalog.NeedsForce},
		"its key has changed":         {true, &status.Failure{Key: store.Key{Application: "g", Topic: "t", ID: "B"}}, "", catalog.NeedsForce},
		"its steps are gone":          {true, &status.Failure{Steps: true}, "", catalog.NeedsForce},
		"it may have had steps":       {true, &status.Failure{StepsUnknown: true}, "", catalog.NeedsForce},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newDeadLetterFixture(t)
				f.watch(time.Time{})
				m := f.add("A", inspect.Message{Dead: c.inQueue}, c.entry)
				f.broker.Messages = append(f.broker.Messages, m) // a second copy
				time.Sleep(72 * time.Hour)
				d := f.list()
				if len(d.Open) != 1 || d.Unseen != nil || !strings.Contains(fmt.Sprint(d.Open[0].Message.Note), c.note) {
					t.Fatalf("got %+v, want one with the note %q", d, c.note)
				}
				checked := f.admin.Checker(d).Check(t.Context(), ops.Change{Action: ops.Replay}, d.Open...)
				if !errors.Is(checked.Err, c.want) {
					t.Errorf("Check: got %v, want %v", checked.Err, c.want)
				}
				if err := f.apply(ops.Replay, false, d.Open...); !errors.Is(err, c.want) || (err == nil) != (len(f.sent) == 1) {
					t.Fatalf("got %v and %d sent, want %v", err, len(f.sent), c.want)
				}
				f.check(f.apply(ops.Replay, true, f.list().Open...))
				time.Sleep(72 * time.Hour)
				if err := f.apply(ops.Replay, true, d.Open...); err == nil || len(f.sent) != 1 || len(f.list().Open) > 0 {
					t.Errorf("got %v, %d runs and %+v after the record expired, want one run and none open", err, len(f.sent), f.list())
				}
			})
		})
	}
}

// slowBroker takes ten seconds to read a queue.
type slowBroker struct{ inspect.Broker }

func (b slowBroker) Read(ctx context.Context, ranges []inspect.Range, visit func(inspect.Message) bool) error {
	time.Sleep(10 * time.Second)
	return b.Broker.Read(ctx, ranges, visit)
}

func TestDailyListsHaveEachDeadLetterOnceWithItsField(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		a, _ := ops.New(f.store, ops.Options{Application: "g", Topics: []string{"t"}, Broker: slowBroker{&f.broker}})
		midnight := time.Now().Add(2 * time.Millisecond)
		for i, body := range []string{`{"sum":12345678901234567890.10}`, `{"sum":null}`, `{"sum":1`, ""} {
			f.add(fmt.Sprint("A", i), inspect.Message{Dead: body != "", Body: []byte(body)}, &status.Failure{})
			time.Sleep(time.Millisecond)
		}
		for s, want := range map[ops.Selection][]string{
			{Before: midnight}: {`A0 "12345678901234567890.10" false`, `A1 "" false`},
			{Since: midnight}:  {`A2 "" true`, "A3"},
		} {
			fields := ops.NewFields([]*extractor.Extractor{extractor.JSON("sum")})
			d, err := a.WithFields(fields).DeadLetters(t.Context(), s)
			var got []string
			for _, e := range d.Open {
				row := e.Key.ID
				for _, v := range fields.Of(e) {
					row += fmt.Sprintf(" %q %v", v.Text, v.Err != nil)
				}
				got = append(got, row)
			}
			if slices.Sort(got); err != nil || !slices.Equal(got, want) {
				t.Errorf("%+v: got %q, %v, want %q", s, got, err, want)
			}
		}
	})
}

func TestADeadLetterIsAConflictOnceItsKeyHasRunWithAnotherAmount(t *testing.T) {
	f := newDeadLetterFixture(t)
	m := f.add("A", inspect.Message{Dead: true}, &status.Failure{Fingerprint: 7})
	for _, want := range []bool{false, true} {
		if open := f.list().Open; len(open) != 1 || open[0].IsConflict() != want {
			t.Errorf("got %+v, want one with conflict=%v", open, want)
		}
		f.complete(m, 8)
	}
}

func TestCheckerRejectsOnlyIfCertainForEveryEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		f.watch(time.Time{})
		for i := range 6 {
			time.Sleep(time.Second)
			f.add(fmt.Sprint("A", i), inspect.Message{Dead: true}, &status.Failure{Steps: i < 5})
		}
		d := f.list()
		replay := ops.Change{Action: ops.Replay}
		if r := f.admin.Checker(d).Check(t.Context(), replay, d.Open[:5]...); !errors.Is(r.Err, catalog.NeedsForce) {
			t.Errorf("got %v for the dead letters whose steps are gone, want %v", r.Err, catalog.NeedsForce)
		}
		if r := f.admin.Checker(d).Check(t.Context(), replay, d.Open...); r.Err != nil {
			t.Errorf("got %v, although the last dead letter can run", r.Err)
		}
		frozen := errors.New("frozen")
		a, err := ops.New(f.store, ops.Options{Application: "g", Broker: &f.broker, ReadOnly: frozen})
		f.check(err)
		if r := a.Checker(d).Check(t.Context(), replay, d.Open...); !errors.Is(r.Err, frozen) {
			t.Errorf("got %v, want %v", r.Err, frozen)
		}
	})
}

func TestRejectionOnShardsSaysWhereToMarkKeyDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		f.watch(time.Time{})
		f.use(searchedStore{f.store})
		time.Sleep(time.Second)
		f.add("A", inspect.Message{Dead: true}, &status.Failure{})
		d := f.list()
		time.Sleep(time.Second)
		deadLetter := status.Failure{Key: d.Open[0].Key, Number: 1}
		f.check(status.SetReplayed(t.Context(), f.store, deadLetter.ID()))
		for action, e := range map[ops.Action]ops.Entry{
			ops.Dismiss:  d.Open[0],
			ops.MarkDone: f.get(f.broker.Messages[0]),
			ops.Replay:   f.get(f.add("B", inspect.Message{}, nil)),
		} {
			var text string
			f.check(f.admin.Apply(t.Context(), ops.Change{Action: action, DryRun: true}, []ops.Entry{e},
				func(r ops.Result) { text = fmt.Sprint(r.Err, r.Warning) }))
			if !strings.Contains(text, "inside your service") || strings.Contains(text, "use dismiss") {
				t.Errorf("%s: got %q, want advice that works on shards", action, text)
			}
		}
	})
}

func TestDeadLettersOfOneKeyAreAllListedAndRunOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		for range 3 {
			f.add("A", inspect.Message{Dead: true}, &status.Failure{})
			time.Sleep(time.Second)
		}
		f.check(f.apply(ops.Dismiss, false, f.list().Open[0]))
		open := f.list().Open
		f.check(f.apply(ops.Replay, false, open...))
		if len(open) != 2 || !slices.Equal(f.sent, []uint64{2}) || len(f.list().Open) > 0 {
			t.Errorf("got %d open and the runs %v, want two, of which the first runs", len(open), f.sent)
		}
		f.broker.Err = inspect.ErrIncomplete
		if f.list().Unseen == nil {
			t.Error("the list claims to be complete without the dead-letter queue")
		}
	})
}

func TestDeadLetterFromBothProtocolsIsListedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		const before = 77
		m := f.add("A", inspect.Message{Dead: true, OtherNumber: before}, nil)
		f.check(status.SaveDeadLetters(f.Context(), f.store, status.Failure{Key: m.Key, Number: before}))
		time.Sleep(time.Minute)
		w := status.NewWriter(f.store, "g", store.NewOwner())
		w.AddRetrying(status.Failure{Key: m.Key, Number: m.Number}, time.Hour)
		f.check(w.Send(f.Context()))
		if d := f.list(); len(d.Open) > 0 || len(d.Retrying) != 1 {
			t.Errorf("got %+v while the replay is retried, want one that is retrying", d.All())
		}
		time.Sleep(time.Minute)
		f.check(w.SaveDead(f.Context(), status.Failure{Key: m.Key, Number: m.Number}))
		open := f.list().Open
		if len(open) != 1 {
			t.Fatalf("got %+v, want one", open)
		}
		f.check(f.apply(ops.Dismiss, false, open...))
		f.broker.Messages = nil
		if got := f.list().All(); len(got) > 0 {
			t.Errorf("got %+v after the dismissal, want none", got)
		}
	})
}

func TestMessageSelectedByOffsetRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		m := f.add("A", inspect.Message{}, nil)
		for _, c := range []struct {
			id    string
			after time.Duration
			want  error
		}{{"another", 0, catalog.NoMessage}, {m.ID, 0, nil}, {m.ID, 0, nil}, {m.ID, 25 * time.Hour, catalog.NeedsForce}} {
			time.Sleep(c.after)
			e := ops.Entry{Key: m.Key, Message: &ops.MessageRef{ID: c.id, Topic: "t", Queue: "0"}}
			if err := f.apply(ops.Replay, false, e); !errors.Is(err, c.want) {
				t.Errorf("%+v: got %v", c, err)
			}
		}
		if len(f.sent) != 1 {
			t.Errorf("got %d runs, want 1", len(f.sent))
		}
	})
}

func TestOrderedKeysAreReplayedInOrderAcrossPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		var entries []ops.Entry
		for i := range 1020 {
			m := f.add(fmt.Sprint(i), inspect.Message{Ordered: true, OrderKey: fmt.Sprint(i % 100)}, nil)
			entries = append(entries, ops.Entry{Key: m.Key, Status: ops.Absent})
		}
		slices.Reverse(entries)
		f.check(f.apply(ops.Replay, true, entries...))
		if len(f.sent) != len(entries) || !slices.IsSorted(f.sent) {
			t.Errorf("got %v, want all in their original order", f.sent)
		}
	})
}

func TestOrderedDeadLettersAreNotReplayedInParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		for i, class := range []string{"timeout", "timeout", "no such order"} {
			f.add(fmt.Sprint(i), inspect.Message{Dead: true, Ordered: true}, &status.Failure{Error: class})
			if got := f.list().ReplayTogether; got != (i == 2) {
				t.Errorf("ReplayTogether of %d: got %v", i+1, got)
			}
		}
		f.broker.Messages = f.broker.Messages[1:]
		if err := f.apply(ops.Replay, false, f.list().Open...); !errors.Is(err, catalog.NoMessage) || len(f.sent) > 0 {
			t.Errorf("got %v and the runs %v, want none without the first message", err, f.sent)
		}
	})
}

func TestAReplayThatMayRepeatWorkNeedsForce(t *testing.T) {
	dead := inspect.Message{Dead: true}
	ordered := inspect.Message{Dead: true, Ordered: true, OrderKey: "0"}
	for name, c := range map[string]struct {
		want  string // in the error; "" for none
		stage func(*deadLetterFixture) ops.Entry
	}{
		"a corrected message has run and expired": {"older than the retention", func(f *deadLetterFixture) ops.Entry {
			f.watch(time.Time{})
			f.complete(f.add("A", inspect.Message{Dead: true, Fingerprint: 1}, &status.Failure{Fingerprint: 1}), 2)
			time.Sleep(72 * time.Hour)
			return f.list().Open[0]
		}},
		"a resend has run and expired without Watch": {"older than the retention", func(f *deadLetterFixture) ops.Entry {
			f.complete(f.add("A", dead, &status.Failure{}), 0)
			time.Sleep(72 * time.Hour)
			return f.list().Open[0]
		}},
		"the broker gave up a duplicate": {"whether it had steps", func(f *deadLetterFixture) ops.Entry {
			f.add("A", dead, &status.Failure{})
			time.Sleep(time.Second)
			f.add("A", dead, nil)
			return f.list().Open[0]
		}},
		"records were lost after it died": {"may have been lost", func(f *deadLetterFixture) ops.Entry {
			f.add("A", dead, &status.Failure{})
			time.Sleep(time.Minute)
			f.watch(time.Now())
			return f.list().Open[0]
		}},
		"records were lost before it was sent": {"", func(f *deadLetterFixture) ops.Entry {
			f.watch(time.Now())
			time.Sleep(time.Minute)
			return atOffsetZero(f.add("A", inspect.Message{}, nil))
		}},
		"the store was emptied after the audit": {"may have been lost", func(f *deadLetterFixture) ops.Entry {
			m := f.add("A", inspect.Message{}, nil)
			time.Sleep(time.Minute)
			f.watch(time.Time{})
			return atOffsetZero(m)
		}},
		"the first open one of its order": {"", func(f *deadLetterFixture) ops.Entry {
			f.add("created", ordered, &status.Failure{})
			f.check(f.apply(ops.Dismiss, false, f.list().Open...))
			f.add("other", inspect.Message{Dead: true, Ordered: true, OrderKey: "other"}, &status.Failure{})
			m := f.add("paid", ordered, &status.Failure{})
			f.add("closed", ordered, &status.Failure{})
			return f.get(m)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newDeadLetterFixture(t)
				e := c.stage(f)
				err := f.apply(ops.Replay, false, e)
				if c.want != "" {
					if !errors.Is(err, catalog.NeedsForce) || !strings.Contains(err.Error(), c.want) || len(f.sent) > 0 {
						t.Fatalf("got %v and the runs %v, want none and %q", err, f.sent, c.want)
					}
					err = f.apply(ops.Replay, true, e)
				}
				if err != nil || len(f.sent) != 1 {
					t.Errorf("got %v and the runs %v, want one", err, f.sent)
				}
			})
		})
	}
}

func TestAKeyDoesNotOvertakeOneWhoseMessageIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		first := f.get(f.add("created", inspect.Message{Dead: true, Ordered: true}, &status.Failure{}))
		second := f.get(f.add("closed", inspect.Message{Dead: true, Ordered: true}, &status.Failure{}))
		f.broker.Messages = f.broker.Messages[1:]
		if err := f.apply(ops.Replay, false, first, second); !errors.Is(err, catalog.NoMessage) || len(f.sent) > 0 {
			t.Errorf("got %v and the runs %v, want none", err, f.sent)
		}
	})
}

func TestMessageWithMismatchedKeyIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		e := atOffsetZero(f.add("A", inspect.Message{}, nil))
		e.Key.ID = "B"
		if err := f.apply(ops.Replay, true, e); err == nil || len(f.sent) > 0 {
			t.Errorf("got %v and the runs %v, want an error", err, f.sent)
		}
	})
}

func TestDeadLetterStaysOpenIfConflictOvertakesReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		m := f.add("A", inspect.Message{Dead: true, Fingerprint: 1}, &status.Failure{Fingerprint: 1})
		f.broker.Messages[0].Send = func(ctx context.Context) error {
			return contract.Single(f.store).CompleteWith(ctx, m.Key, store.NewOwner(), time.Hour, 2)
		}
		if err := f.apply(ops.Replay, false, f.list().Open...); !errors.Is(err, catalog.RunFailed) || len(f.list().Open) != 1 {
			t.Errorf("got %v and %+v, want a failed run and the dead letter", err, f.list())
		}
	})
}

func TestABusinessIDIncludesItsUnfinishedKeysWithoutARecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		m := f.add("A", inspect.Message{}, nil)
		f.complete(m, 0)
		w := status.NewWriter(f.store, "billing", store.NewOwner())
		m.Key.Tag = "paid"
		w.AddRetrying(status.Failure{Key: m.Key, Number: 2}, time.Hour)
		m.Key.Tag = "shipped"
		w.AddDead(status.Failure{Key: m.Key, Number: 3})
		f.check(w.Send(f.Context()))
		found, err := f.admin.Find(f.Context(), "", "A")
		if err != nil || len(found) != 3 || found[1].Status != ops.Retrying {
			t.Fatalf("got %+v and %v, want the done key, the retrying key and that of the dead letter", found, err)
		}
		if err := f.apply(ops.Replay, true, found...); len(f.sent) > 0 {
			t.Errorf("got %v and the runs %v, want no run of the done key", err, f.sent)
		}
	})
}

// A RocketMQ message has no checksum, even if its key looks like Kafka's default key.
func TestAReplayNoticesADismissalWhateverTheKeyLooksLike(t *testing.T) {
	for _, id := range []string{"A1", "3@17@mk2x9a1b@0a1b2c3d"} {
		f := newDeadLetterFixture(t)
		f.watch(time.Time{})
		f.add(id, inspect.Message{Dead: true}, &status.Failure{})
		listed := f.list().Open
		for _, action := range []ops.Action{ops.Dismiss, ops.Replay} {
			c := ops.Change{Action: action, Who: "test", Reason: "test", Wait: -1}
			f.check(f.admin.Apply(t.Context(), c, listed, func(r ops.Result) {
				if r.Changed != (action == ops.Dismiss) {
					t.Errorf("%s, %v: got the change %v with %v, want only the dismissal", id, action, r.Changed, r.Err)
				}
			}))
		}
	}
}

func TestDeadLettersOfOneSecondAreListedInOrder(t *testing.T) {
	for _, gap := range []time.Duration{0, time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			f := newDeadLetterFixture(t)
			var got, want []string
			for i := range 16 {
				time.Sleep(gap)
				want = append(want, f.add(fmt.Sprint(i), inspect.Message{Dead: true}, &status.Failure{}).ID)
			}
			for _, e := range f.list().Open {
				got = append(got, e.Message.ID)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%v apart: got %v, want %v", gap, got, want)
			}
		})
	}
}

func TestAnExportKnowsWhatAnEntryDoesNotShow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		dead := inspect.Message{Dead: true}
		f.add("earlier", dead, &status.Failure{})
		time.Sleep(time.Hour)
		f.add("earlier", dead, &status.Failure{})
		f.add("plain", dead, &status.Failure{})
		f.add("steps", dead, &status.Failure{Steps: true, Fingerprint: 7})
		f.add("unknown", dead, &status.Failure{StepsUnknown: true})
		f.add("shadow", inspect.Message{Dead: true, Policy: dedup.Policy{Mode: dedup.Shadow}}, &status.Failure{})
		d, err := f.admin.DeadLetters(t.Context(), ops.Selection{Since: time.Now()})
		f.check(err)
		factsOf, err := f.admin.ExportFacts(t.Context(), d)
		f.check(err)
		got := map[string]ops.ExportFacts{}
		for _, e := range d.Open {
			got[e.Key.ID] = factsOf(e)
		}
		want := map[string]ops.ExportFacts{
			"earlier": {OthersOmitted: true}, "plain": {}, "steps": {Steps: true, Fingerprint: 7},
			"unknown": {StepsUnknown: true}, "shadow": {Shadow: true},
		}
		if !maps.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
