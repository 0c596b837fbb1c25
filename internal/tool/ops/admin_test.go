package ops_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/tracker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/reconcile"
)

func key(id string) store.Key { return store.Key{Application: "billing", Topic: "orders", ID: id} }

// shop is a consumer that watches, a broker that remembers its messages, and an Admin, under fake time.
type shop struct {
	*testing.T
	*ops.Admin
	inspect.Broker
	records   store.Store
	guard     dedup.ListenerGuard
	tracker   *tracker.Tracker
	changeLog strings.Builder

	mu       sync.Mutex // guards what follows
	messages []inspect.Message
	sent     []uint64
	down     error // of the broker
}

func newShop(t *testing.T) *shop {
	s := &shop{T: t, Broker: new(fakebroker.Broker)}
	s.records, _ = memstore.New(memstore.Options{})
	s.guard.Guard, _ = dedup.New(s.records, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
	s.tracker = tracker.New(s.guard, s.records, tracker.Options{Application: "billing"})
	s.use(s.records)
	return s
}

func inShop(t *testing.T, test func(*shop)) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		go s.tracker.Run(t.Context())
		synctest.Wait()
		test(s)
	})
}

func (s *shop) use(records store.Store) {
	s.Admin, _ = ops.New(records, ops.Options{
		Application: "billing", Topics: []string{"orders"}, Broker: s,
		ChangeLog: slog.New(slog.NewTextHandler(&s.changeLog, nil)),
	})
}

func (s *shop) Queues(ctx context.Context, topic string) ([]inspect.Queue, error) {
	return (&fakebroker.Broker{Messages: s.messages}).Queues(ctx, topic)
}

func (s *shop) Read(ctx context.Context, ranges []inspect.Range, visit func(inspect.Message) bool) error {
	return (&fakebroker.Broker{Messages: s.messages}).Read(ctx, ranges, visit)
}

// deliver delivers a message whose handler returns err, and waits for the next report.
func (s *shop) deliver(id string, number uint64, err error) dedup.Outcome {
	defer time.Sleep(1001 * time.Millisecond)
	s.messages = append(s.messages, inspect.Message{
		Key: key(id), Number: number, ID: fmt.Sprint("m", number), Sent: time.Now(), Send: func(context.Context) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.sent = append(s.sent, number)
			return s.down
		},
	})
	d := dedup.Delivery{Key: key(id), Message: number, Policy: dedup.Policy{MaxAttempts: 2}}
	return s.guard.Deliver(s.Context(), d, func(context.Context) error { return err }).Outcome
}

func (s *shop) selected(selection ops.Selection) []ops.Entry {
	s.Helper()
	entries, _, err := s.Select(s.Context(), selection)
	if err != nil {
		s.Fatal(err)
	}
	return entries
}

func (s *shop) apply(c ops.Change, entries []ops.Entry) (all error) {
	c.Who = "ann"
	c.Reason = "fixed"
	c.Wait = cmp.Or(c.Wait, -1)
	err := s.Apply(s.Context(), c, entries, func(r ops.Result) {
		if c.Wait >= 0 || !errors.Is(r.Err, catalog.NotRun) {
			all = errors.Join(all, r.Err)
		}
	})
	return errors.Join(all, err)
}

var (
	errBug     = dedup.WithClass("bug", errors.New("secret"))
	everything ops.Selection
	replay     = ops.Change{Action: ops.Replay, Force: true}
)

func TestMessagesAreMergedAndBounded(t *testing.T) {
	inShop(t, func(s *shop) {
		sent := time.Now()
		tagged := key("A")
		tagged.Tag = "paid"
		s.messages = []inspect.Message{
			{Key: key("A"), Number: 1, ID: "m\x1b", Sent: sent.Add(time.Hour), Retries: 2, Dead: true},
			{Key: tagged, Number: 2, ID: "n", Sent: sent.Add(time.Minute), Body: []byte(strings.Repeat("单", 30_000))},
			{Key: key("A"), Number: 1, ID: "m\x1b", Sent: sent},
			{Key: key("B"), Number: 3},
		}
		got, err := s.Messages(s.Context(), key("A"), 0)
		if err != nil || len(got) != 2 || got[0].ID != `m\x1b` || got[0].Retries != 2 || !got[0].Dead || got[1].Dead {
			t.Errorf("got %+v, %v; want a dead letter, then a message with a tag", got, err)
		}
		if got, _ := s.Messages(s.Context(), tagged, 0); len(got) != 1 || got[0].Text() != strings.Repeat("单", 64<<10/3) {
			t.Errorf("got %d messages, want only the one with the tag, and 64 KiB of whole characters", len(got))
		}
		for n := range uint64(200) {
			s.messages = append(s.messages, inspect.Message{Key: key("B"), Number: n})
		}
		if got, err := s.Messages(s.Context(), key("B"), 0); len(got) != 100 || err == nil {
			t.Errorf("got %d messages and %v, want 100 and that there are more", len(got), err)
		}
	})
}

func TestMessagesOfOtherConsumersAreNotSearched(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver("1", 1, nil)
		foreign := store.Key{Application: "billing", Topic: "salaries", ID: "1"}
		s.messages = append(s.messages, inspect.Message{Key: foreign, Send: s.messages[0].Send})
		for _, o := range []ops.Options{{Broker: s}, {Broker: s, Topics: []string{"orders"}}} {
			a, _ := ops.New(s.records, o)
			for _, k := range []store.Key{foreign, {Application: "shipping", Topic: "orders", ID: "1"}} {
				if got, err := a.Messages(s.Context(), k, 0); len(got) > 0 || err == nil {
					s.Errorf("%v with topics %v: got %d messages and %v, want an error", k, o.Topics, len(got), err)
				}
			}
			if got, err := a.Messages(s.Context(), store.Key{ID: "1"}, 0); len(got) != 1 || err != nil {
				s.Errorf("topics %v: got %d messages and %v, want only that of orders", o.Topics, len(got), err)
			}
		}
		if err := s.apply(replay, []ops.Entry{{Key: foreign, Status: ops.Absent}}); err == nil || len(s.sent) > 0 {
			s.Errorf("got %v and %v, want no replay from another topic", err, s.sent)
		}
	})
}

// crashedLater is a store that returns a crash after each error of a handler.
type crashedLater struct{ *memstore.Store }

func (c crashedLater) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	all, err := c.Store.GetMetadata(ctx, groups)
	for _, m := range all {
		if m.Name == status.MetaError {
			all = append(all, store.Metadata{Group: m.Group, Name: status.MetaDead, Text: "crashed too often"})
		}
	}
	return all, err
}

func TestSelectionsAndTheSurvey(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver("old", 1, dedup.Permanent(errBug))
		go s.guard.Deliver(s.Context(), dedup.Delivery{Key: key("hangs")}, func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		time.Sleep(6 * time.Minute)
		s.deliver("new", 2, dedup.Permanent(errBug))
		s.use(crashedLater{s.records.(*memstore.Store)}) // The class of a handler's error is shown in spite of a crash.
		s.deliver("failed", 3, errors.New("secret"))
		s.deliver("done", 4, nil)
		contract.Single(s.records).Complete(s.Context(), store.Key{Application: "x", Topic: "t", ID: "done"}, store.NewOwner(), time.Hour)
		for want, selection := range map[string]ops.Selection{
			"done failed hangs new old ": {}, "new old ": {Error: "bug"}, "hangs old ": {OlderThan: 5 * time.Minute},
			"new ": {Status: ops.Dead, NewerThan: time.Minute}, "done ": {ID: "done"}, "": {Topic: "refunds"},
		} {
			got := ""
			for _, e := range s.selected(selection) {
				if got += e.Key.ID + " "; e.Owner == "" || e.OwnerGone || strings.Contains(e.Error, "secret") {
					s.Errorf("got %+v, want a live owner and no text of an error", e)
				}
			}
			if got != want {
				s.Errorf("%+v: got %q, want %q", selection, got, want)
			}
		}
		v, err := s.Survey(s.Context(), "", 5*time.Minute)
		if err != nil || v.Running.Count != 1 || v.Retrying.Count != 0 {
			s.Errorf("got %+v, %v, want one key that hangs", v, err)
		}
		deadLetters, err := s.DeadLetters(s.Context(), ops.Selection{})
		if groups := deadLetters.Groups(); err != nil || len(groups) != 1 || groups[0].Oldest[0].Key.ID != "old" {
			s.Errorf("got %+v, %v, want one group, the oldest first", groups, err)
		}
		s.deliver("new", 2, nil)
		saved, err := s.records.GetMetadata(s.Context(), []string{status.KeyGroup(key("new"))})
		if err != nil || len(saved) != 1 {
			s.Errorf("got %+v, %v, want only the error: another delivery of a dead letter is no crash", saved, err)
		}
	})
}

func TestReplayResetsUsedUpAttempts(t *testing.T) {
	for _, action := range []ops.Action{ops.Forget, ops.Replay} {
		inShop(t, func(s *shop) {
			long := strings.Repeat("x", 300) // a scan knows only its digest
			for range 3 {
				s.deliver(long, 1, errBug)
			}
			err := s.apply(ops.Change{Action: action}, s.selected(ops.Selection{Status: ops.Dead}))
			if err != nil || s.deliver(long, 1, errBug) != dedup.Failed || s.deliver(long, 1, nil) != dedup.Ran {
				s.Errorf("%s: got %v, want two more runs", action, err)
			}
			if !strings.Contains(s.changeLog.String(), "was=dead who=ann reason=fixed") {
				s.Errorf("got %q, want a line in the change log", &s.changeLog)
			}
		})
	}
}

func TestForcedReplayOfUnfinishedKeyRepeatsNoDoneKey(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver("1", 1, nil)
		s.deliver("2", 2, dedup.Permanent(errBug))
		if err := s.apply(replay, s.selected(everything)); err != nil || !slices.Equal(s.sent, []uint64{2}) {
			s.Errorf("got %v and the messages %v, want only the dead one", err, s.sent)
		}
	})
}

func TestChangesInShadowModeSayThatARetryStillRuns(t *testing.T) {
	inShop(t, func(s *shop) {
		s.guard.Deliver(s.Context(), dedup.Delivery{Key: key("1"), Policy: dedup.Policy{Mode: dedup.Shadow}}, returns(errBug))
		s.deliver("1", 1, errBug)
		s.wantChange(ops.Change{Action: ops.Replay}, ops.Retrying, "shadow mode")
		if r := s.results(s.Context(), markDone)[0]; !strings.Contains(fmt.Sprint(r.Warning), "shadow mode") {
			s.Errorf("got %+v, want a warning", r)
		}
	})
}

func TestNothingIsChangedWithoutBeingLogged(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver("1", 1, nil)
		_, broken := io.Pipe()
		broken.Close()
		s.Admin, _ = ops.New(s.records, ops.Options{ChangeLog: slog.New(slog.NewTextHandler(broken, nil))})
		err := s.apply(forget, s.selected(everything))
		if got := s.deliver("1", 1, nil); !errors.Is(err, io.ErrClosedPipe) || got != dedup.Skipped {
			s.Errorf("got %v and %v, want an error and a key that is still done", err, got)
		}
	})
}

func TestAReadOnlyAdminRejectsEveryChange(t *testing.T) {
	s := newShop(t)
	why := errors.New("the consumers have 4 shards")
	a, _ := ops.New(s.records, ops.Options{ReadOnly: why})
	absent, _ := a.Get(t.Context(), key("A"))
	for _, dryRun := range []bool{false, true} {
		c := ops.Change{Action: ops.MarkDone, Who: "ann", Reason: "paid", DryRun: dryRun}
		err := a.Apply(t.Context(), c, []ops.Entry{absent}, func(r ops.Result) { t.Errorf("got the result %+v", r) })
		if !errors.Is(err, why) {
			t.Errorf("Apply, dry run %v: got %v, want %v", dryRun, err, why)
		}
		if _, err := a.Unblock(t.Context(), c, ops.BlockedQueue{}); !errors.Is(err, why) {
			t.Errorf("Unblock, dry run %v: got %v, want %v", dryRun, err, why)
		}
	}
}

func TestOnlyOneOfTwoOperatorsReplaysAKey(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver("1", 1, nil)
		done := s.selected(everything)
		s.use(slow{s.records.(*memstore.Store)})
		first := make(chan error)
		go func() { first <- s.apply(replay, done) }()
		time.Sleep(50 * time.Millisecond) // the second reads before the first writes
		second := s.apply(replay, done)
		if err := <-first; err != nil || !errors.Is(second, catalog.Changed) || len(s.sent) != 1 {
			s.Errorf("got %v, %v and %d messages, want one replay and one rejection", err, second, len(s.sent))
		}
	})
}

// cache is a layer in front that can fail to forget.
type cache struct {
	*memstore.Store
	down error
}

func (c *cache) Forget(ctx context.Context, k store.Key) error {
	if c.down != nil {
		return c.down
	}
	return c.Store.Forget(ctx, k)
}

func TestChangeInterruptedBetweenLayersCanBeRepeated(t *testing.T) {
	inShop(t, func(s *shop) {
		recent := &cache{down: errors.New("down")}
		recent.Store, _ = memstore.New(memstore.Options{})
		index := struct {
			*memstore.Store
			store.Transactor // unused
		}{Store: s.records.(*memstore.Store)}
		layers, err := layeredstore.New(index, recent, layeredstore.Options{})
		if err != nil {
			s.Fatal(err)
		}
		s.guard.Guard, _ = dedup.New(layers, dedup.Options{})
		s.use(layers)
		s.deliver("1", 1, nil)
		if err := s.apply(replay, s.selected(everything)); !errors.Is(err, recent.down) || len(s.sent) > 0 {
			s.Errorf("got %v and %v, want an error, and no message that would be skipped", err, s.sent)
		}
		recent.down = nil
		err = s.apply(replay, s.selected(ops.Selection{Status: ops.Done}))
		if got := s.deliver("1", 1, nil); err != nil || len(s.sent) != 1 || got != dedup.Ran {
			s.Errorf("got %v, %v and %v, want the message to be sent and run", err, s.sent, got)
		}
		done := ops.Selection{Status: ops.Done}
		recent.down = errors.New("down")
		if err := s.apply(forget, s.selected(done)); !errors.Is(err, recent.down) {
			s.Errorf("got %v, want the error of the cache", err)
		}
		recent.down = nil
		err = s.apply(forget, s.selected(done))
		if got := s.deliver("1", 1, nil); err != nil || got != dedup.Ran {
			s.Errorf("got %v and %v, want the second forget to let the message run", err, got)
		}
	})
}

func TestForgottenKeyCountsAsCachedForLongestRetention(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver("1", 1, nil)
		retention := time.Hour
		for i := range 200 { // Reports are read in random order, so the one with the longest retention is seldom last.
			state := status.ProcessState{Cache: store.Cache{Memory: fmt.Sprint(i), Retention: retention}}
			node := store.Owner{byte(i), 1}
			if err := status.NewWriter(s.records, "billing", node).SendReport(s.Context(), state); err != nil {
				s.Fatal(err)
			}
			retention = time.Second
		}
		forgot := s.apply(forget, s.selected(everything))
		time.Sleep(10 * time.Second)
		if e, err := s.Get(s.Context(), key("1")); err != nil || e.Cached != ops.CachedInMemory {
			s.Errorf("got %+v, %v after the forget returned %v, want a key that is cached in memory", e, err, forgot)
		}
	})
}

func TestUntaggedKeyDoesNotHideTaggedKeys(t *testing.T) {
	inShop(t, func(s *shop) {
		paid := key("1")
		paid.Tag = "paid"
		s.guard.Deliver(s.Context(), dedup.Delivery{Key: paid}, func(context.Context) error { return errBug })
		s.deliver("1", 1, nil)
		if got, err := s.Find(s.Context(), "orders", "1"); err != nil || len(got) != 2 {
			s.Errorf("got %v, %v, want both", got, err)
		}
	})
}

func TestReplayNeverGuessesAmongTheMessagesOfAKey(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver("1", 1, dedup.Permanent(errBug))
		s.deliver("1", 2, nil)
		s.deliver("1", 3, nil)
		if err := s.apply(replay, s.selected(everything)); err != nil {
			s.Error(err)
		}
		s.messages = s.messages[2:]
		if err := s.apply(replay, s.selected(everything)); !errors.Is(err, catalog.NoMessage) || !strings.Contains(err.Error(), "m3") {
			s.Errorf("got %v, want an error about the other message", err)
		}
		err := s.apply(ops.Change{Action: ops.Replay, MessageID: "m3", NeverRan: true}, s.selected(everything))
		if err != nil || fmt.Sprint(s.sent) != "[2 3]" {
			s.Errorf("got %v, %v, want the message that ran, then the one that was named", s.sent, err)
		}
	})
}

func TestReplayStopsOnBrokerFailureAndLosesNoKey(t *testing.T) {
	inShop(t, func(s *shop) {
		for i := range uint64(10) {
			s.deliver(fmt.Sprint(i), i+1, dedup.Permanent(errBug))
		}
		if err := s.apply(ops.Change{Action: ops.Replay, DryRun: true}, s.selected(everything)); err != nil || s.changeLog.Len()+len(s.sent) > 0 {
			s.Errorf("a dry run: got %v, %v, %q, want nothing", err, s.sent, &s.changeLog)
		}
		s.down = errors.New("down")
		err := s.apply(replay, s.selected(everything))
		if dead := s.selected(ops.Selection{Status: ops.Dead}); !errors.Is(err, s.down) || len(dead) != 10 {
			s.Errorf("got %v and %v, want all keys to stay dead", err, dead)
		}
		start := time.Now()
		s.down = nil
		s.sent = nil
		err = s.apply(ops.Change{Action: ops.Replay, Rate: 2}, s.selected(ops.Selection{Error: "bug"}))
		if err != nil || len(s.sent) != 10 || time.Since(start) != 5*time.Second {
			s.Errorf("got %v, %v in %v, want all ten in 5s", s.sent, err, time.Since(start))
		}
	})
}

func TestReplayWaitsForTheRunAndReportsItsOutcome(t *testing.T) {
	runs := func(err error, takes time.Duration) func(*shop) {
		return func(s *shop) {
			s.guard.Deliver(s.Context(), dedup.Delivery{Key: key("1"), Message: 1}, func(context.Context) error {
				time.Sleep(takes)
				return err
			})
		}
	}
	for name, c := range map[string]struct {
		consume func(*shop)
		want    error
		text    string
	}{
		"it succeeds":       {runs(nil, time.Second), nil, ""},
		"it fails":          {runs(errBug, 0), catalog.RunFailed, "retried"},
		"it fails for good": {runs(dedup.Permanent(errBug), 0), catalog.RunFailed, "dead letter"},
		"it takes longer":   {runs(nil, 2*time.Minute), catalog.NotRun, "running it"},
		"nobody gets it":    {func(*shop) {}, catalog.NotRun, "sent, not yet run"},
		"it is rolled back": {func(s *shop) {
			saved := store.Metadata{Group: status.KeyGroup(key("1")), Name: status.MetaError, Text: "bug", Retention: time.Hour}
			s.records.PutMetadata(s.Context(), []store.Metadata{saved})
		}, catalog.RunFailed, "retried"},
	} {
		inShop(t, func(s *shop) {
			s.deliver("1", 1, errBug)
			time.AfterFunc(5*time.Second, func() { c.consume(s) })
			err := s.apply(ops.Change{Action: ops.Replay, NeverRan: true, Wait: time.Minute}, s.selected(everything))
			if !errors.Is(err, c.want) || !strings.Contains(fmt.Sprint(err), c.text) {
				s.Errorf("%s: got %v, want %v with %q", name, err, c.want, c.text)
			}
			time.Sleep(2 * time.Minute)
		})
	}
}

func TestAReplayStopsWhenNoneOfAThousandMessagesRuns(t *testing.T) {
	inShop(t, func(s *shop) {
		for i := range uint64(1001) {
			s.deliver(fmt.Sprint(i), i+1, nil)
		}
		err := s.apply(ops.Change{Action: ops.Replay, Wait: time.Second, Force: true}, s.selected(everything))
		if done := s.selected(ops.Selection{Status: ops.Done}); err == nil || len(done) != 1 {
			s.Errorf("got %d done keys and %.100v, want the last key to stay done", len(done), err)
		}
	})
}

func TestADoneKeyStaysDoneIfItsMessageCannotBeSent(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver("1", 1, nil)
		s.down = errors.New("down")
		if err := s.apply(replay, s.selected(everything)); !errors.Is(err, s.down) || s.deliver("1", 1, nil) != dedup.Skipped {
			s.Errorf("got %v, want the error of the broker and a key that is still done", err)
		}
	})
}

func TestAnOrderedDeadLetterRunsAfterAReplay(t *testing.T) {
	inShop(t, func(s *shop) {
		d := dedup.Delivery{Key: key("1"), Message: 1, Ordered: true}
		s.deliver("1", 1, dedup.Permanent(errBug))
		s.guard.MarkDead(s.Context(), d, dedup.Result{Outcome: dedup.Failed, Attempt: 1})
		if dead, err := s.guard.IsDeadLetter(s.Context(), d); !dead || err != nil {
			s.Errorf("got %t, %v, want a dead letter", dead, err)
		}
		if err := s.apply(replay, s.selected(everything)); err != nil {
			s.Fatal(err)
		}
		if r := s.guard.Deliver(s.Context(), d, func(context.Context) error { return nil }); !r.Outcome.Finished() {
			s.Errorf("got %v, %v, want the replay to run", r.Outcome, r.Err)
		}
	})
}

func TestDeadLetterIsStillShownAfterReconcilerPass(t *testing.T) {
	inShop(t, func(s *shop) {
		d := dedup.Delivery{Key: key("1"), Message: 1}
		s.guard.MarkDead(s.Context(), d, s.guard.Deliver(s.Context(), d, func(context.Context) error { return errBug }))
		time.Sleep(20 * time.Minute)
		asked := make(chan struct{}, 1000)
		r, err := reconcile.New(s.records, reconcile.Options{
			Verifier: func(context.Context, store.Key) (store.Verdict, error) {
				asked <- struct{}{}
				return store.VerdictUnknown, nil
			},
			Retry: func(context.Context, store.Key) error { return nil },
		})
		if err != nil {
			s.Fatal(err)
		}
		go r.Run(s.Context())
		<-asked
		synctest.Wait()
		if got := s.selected(ops.Selection{Status: ops.Dead, Error: "bug"}); len(got) != 1 {
			s.Errorf("got %v, want the dead letter", got)
		}
	})
}

func TestTodayStartsAtMidnight(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver("1", 1, nil)
		s.deliver("1", 2, nil)
		time.Sleep(time.Hour)
		midnight := time.Now()
		s.deliver("1", 3, nil)
		got, err := s.Stats(s.Context(), midnight)
		if err != nil || got.Total.Prevented != 1 || got.Total.Ran != 0 || got.Minutes[59].Prevented != 1 || len(got.Consumers) != 1 {
			s.Errorf("got %+v of %v, %v, want one duplicate of one consumer, in this minute", got.Total, got.Consumers, err)
		}
	})
}

type slow struct{ *memstore.Store }

func (s slow) Get(ctx context.Context, k store.Key) (store.Record, error) {
	defer time.Sleep(100 * time.Millisecond)
	return s.Store.Get(ctx, k)
}
