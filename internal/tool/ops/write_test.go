package ops_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/consumers"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

const day = 24 * time.Hour

// claim lets a consumer hold the key "1" for an hour.
func (s *shop) claim() {
	c := store.Claim{Key: key("1"), Owner: store.NewOwner().For(7), Lease: time.Hour, AttemptRetention: time.Hour}
	if got, err := contract.Single(s.records).Claim(s.Context(), c); got.State != store.Claimed {
		s.Errorf("got %v, %v, want a claim", got, err)
	}
}

// results applies a change to all keys.
func (s *shop) results(ctx context.Context, c ops.Change) (all []ops.Result) {
	c.Who = "ann"
	c.Reason = "fixed"
	_ = s.Apply(ctx, c, s.selected(everything), func(r ops.Result) { all = append(all, r) }) // Results have errors.
	return all
}

func TestFailedChangeReportsTheStateOfTheKey(t *testing.T) {
	for _, c := range []struct {
		change ops.Change
		before ops.Status
		call   string
		err    error
		text   string
	}{
		{forget, ops.Done, "claim bookkeeping", errDown, "down"},
		{forget, ops.Done, "get", errDown, "down"},
		{forget, ops.Done, "forget bookkeeping", errDown, "down"},
		{forget, ops.Done, "forget key", errDown, "down"},
		{markDone, ops.Dead, "complete key", errDown, "restored to dead: repeat the command"},
		{replay, ops.Done, "forget bookkeeping", errDown, "down"},
		{replay, ops.Done, "forget key", errDown, "restored to done: repeat the command"},
		{replay, ops.Done, "forget key", store.ErrInFlight, "check it again"},
		{replay, ops.Done, "forget key", store.ErrNoRecord, "check it again"},
		{replay, ops.Done, "claim key", errDown, "down; the key was restored to done: repeat the command"},
		{replay, ops.Done, "release key", errDown, "restored to done: repeat the command"},
		{replay, ops.Dead, "claim key", errDown, "look it up, then repeat the command with the full key: down"},
		{replay, ops.Retrying, "claim key", errDown, "down; repeat the command with the full key"},
	} {
		inQuietShop(t, fmt.Sprintf("%s of a %s key cannot %s", c.change.Action, c.before, c.call), func(s *shop) {
			s.reach(c.before)
			cache := &oneKeyCache{remoteCache: remoteCache{s.failing(c.call, c.err), inRedis}, done: true}
			s.use(cache)
			r := s.results(s.Context(), c.change)[0]
			if r.Changed || !strings.HasSuffix(fmt.Sprint(r.Err), c.text) {
				s.Errorf("got %v and changed: %t, want no change and an error that ends in %q", r.Err, r.Changed, c.text)
			}
			if got := s.selected(everything)[0].Status; got != c.before || len(s.sent) > 0 || !cache.done {
				s.Errorf("got %s, messages %v and cached: %t, want everything as before", got, s.sent, cache.done)
			}
			if log := s.changeLog.String(); log != "" && !strings.Contains(log, "the change failed") {
				s.Errorf("got the change log %q, want it to mention the failure", log)
			}
		})
	}
}

func TestKeyIsRestoredAfterBrokerTimeout(t *testing.T) {
	for _, status := range []ops.Status{ops.Done, ops.Dead} {
		inShop(t, func(s *shop) {
			s.reach(status)
			time.Sleep(time.Minute)
			before := s.entry().Record
			s.messages[0].Send = func(ctx context.Context) error {
				time.Sleep(19 * time.Second)
				if err := s.apply(forget, []ops.Entry{s.entry()}); !errors.Is(err, catalog.Changed) {
					s.Errorf("got %v for a second operator, want a key that is still locked", err)
				}
				<-ctx.Done()
				return ctx.Err()
			}
			s.wantChange(replay, status, "unless the message did run")
			got := s.entry().Record
			if got.Owner.Message() != 1 || (status == ops.Done && got.ExpiresIn != before.ExpiresIn) {
				s.Errorf("got %+v, want the message and the expiry of %+v", got, before)
			}
		})
	}
}

func TestAReplayYieldsToAConsumerThatClaimsTheKeyFirst(t *testing.T) {
	for _, status := range []ops.Status{ops.Done, ops.Retrying, ops.Dead} {
		inShop(t, func(s *shop) {
			s.reach(status)
			s.use(faulty{s.memory(), func(_ context.Context, call string) error {
				if call == "claim key" {
					s.claim()
				}
				return nil
			}})
			err := s.apply(replay, s.selected(everything))
			if got := s.entry().Status; !errors.Is(err, catalog.Changed) || got != ops.Running || len(s.sent) > 0 {
				s.Fatalf("%s: got %v, %s and messages %v, want the consumer to keep the key", status, err, got, s.sent)
			}
			if strings.Contains(err.Error(), "done record was removed") != (status == ops.Done) {
				s.Errorf("%s: got %v, want to hear of a removed record only for a done key", status, err)
			}
		})
	}
}

func TestANewOwnerOrANewStatusAloneStopsAChange(t *testing.T) {
	for name, meanwhile := range map[string]func(*shop){
		"another run fails": func(s *shop) { s.deliver("1", 2, errBug) },
		"the same owner succeeds late": func(s *shop) {
			_, err := contract.Single(s.records).Complete(s.Context(), key("1"), s.entry().Record.Owner, day)
			s.check(err)
		},
	} {
		inQuietShop(t, name, func(s *shop) {
			s.claim()
			time.Sleep(time.Hour + time.Second)
			selected := s.selected(everything)
			meanwhile(s)
			if err := s.apply(forget, selected); !errors.Is(err, catalog.Changed) {
				s.Errorf("got %v, want catalog.Changed", err)
			}
		})
	}
}

func TestAReleaseCountsAsARunAndMarkDoneKeepsTheMessage(t *testing.T) {
	for retention, want := range map[time.Duration]time.Duration{0: 3 * day, time.Hour: time.Hour} {
		inShop(t, func(s *shop) {
			s.Admin, _ = ops.New(s.records, ops.Options{
				Expected: consumers.Expected{Topics: map[string]map[string]string{"orders": {"retention": "72h"}}},
			})
			s.claim()
			s.wantChange(ops.Change{Action: ops.Release}, ops.Retrying, "")
			if got := s.entry().Record.Runs; got != 1 {
				s.Errorf("got %d runs, want 1", got)
			}
			s.wantChange(ops.Change{Action: ops.MarkDone, Retention: retention}, ops.Done, "")
			if got := s.entry().Record; got.ExpiresIn != want || got.Owner.Message() != 7 {
				s.Errorf("got %+v, want message 7 for %v", got, want)
			}
		})
	}
}

func TestMarkDoneTakesTheFingerprintOfTheFailedMessage(t *testing.T) {
	deliver := func(s *shop, number uint64, amount dedup.Fingerprint, err error) dedup.Result {
		defer time.Sleep(1001 * time.Millisecond)
		d := dedup.Delivery{Key: key("1"), Message: number, Fingerprint: amount}
		return s.guard.Deliver(s.Context(), d, returns(err))
	}
	dismiss := func(s *shop, number uint64) {
		s.check(status.SetState(s.Context(), s.records, status.Dismissed, "wrong", status.FailureIDOf(key("1"), number)))
	}
	changeSetting := func(s *shop) {
		with := func(expression string) status.Settings {
			topics := map[string]status.Values{"orders": {"fingerprint": expression}}
			return status.Settings{Group: "billing", Application: "billing", Topics: topics}
		}
		old := status.NewWriter(s.records, "billing", store.NewOwner())
		old.SetSettings(with("json:a"), time.Hour)
		s.check(old.SendReport(s.Context(), status.ProcessState{Ended: true}))
		s.tracker.Writer.SetSettings(with("json:b"), time.Hour)
		time.Sleep(2 * time.Minute)
	}
	dead := dedup.Permanent(errBug)
	for name, c := range map[string]struct {
		before func(*shop)
		want   dedup.Fingerprint
		warns  bool
	}{
		"retrying":       {func(s *shop) { deliver(s, 1, 10, errBug) }, 10, false},
		"dead":           {func(s *shop) { deliver(s, 1, 10, dead) }, 10, false},
		"no message":     {func(*shop) {}, 0, false},
		"no fingerprint": {func(s *shop) { deliver(s, 1, 0, dead) }, 0, false},
		"duplicates":     {func(s *shop) { deliver(s, 1, 10, dead); deliver(s, 2, 10, errBug) }, 10, false},
		"two amounts":    {func(s *shop) { deliver(s, 1, 10, dead); deliver(s, 2, 20, dead) }, 0, true},
		"dismissed":      {func(s *shop) { deliver(s, 1, 10, dead); dismiss(s, 1) }, 10, false},
		"the wrong amount is dismissed": {func(s *shop) {
			deliver(s, 1, 10, dead)
			deliver(s, 2, 20, dead)
			dismiss(s, 2)
		}, 10, false},
		"no record": {func(s *shop) {
			deliver(s, 1, 10, errBug)
			s.check(s.records.Forget(s.Context(), key("1")))
		}, 10, false},
		"the latest message is not listed": {func(s *shop) {
			deliver(s, 1, 10, dead)
			s.claim()
			s.wantChange(ops.Change{Action: ops.Release}, ops.Retrying, "")
		}, 0, true},
		"only a conflict is listed": {func(s *shop) {
			deliver(s, 1, 10, nil)
			deliver(s, 2, 20, nil)
			s.check(s.records.Forget(s.Context(), key("1")))
		}, 0, false},
		"an earlier change of the setting": {func(s *shop) { changeSetting(s); deliver(s, 1, 10, dead) }, 10, false},
		"a later change of the setting":    {func(s *shop) { deliver(s, 1, 10, dead); changeSetting(s) }, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				c.before(s)
				var r ops.Result
				change := ops.Change{Action: ops.MarkDone, Who: "ann", Reason: "paid", Force: true}
				s.check(s.Apply(s.Context(), change, []ops.Entry{s.entry()}, func(result ops.Result) { r = result }))
				if got := s.entry().Record.Fingerprint; r.Err != nil || got != c.want || (r.Warning != nil) != c.warns {
					s.Errorf("got the fingerprint %d, %v and the warning %q, want %d", got, r.Err, r.Warning, c.want)
				}
				if got := deliver(s, 8, 10, nil); got.Outcome != dedup.Skipped || got.Conflict {
					s.Errorf("got %+v for a duplicate, want it skipped", got)
				}
				if got := deliver(s, 9, 99, nil); got.Conflict != (c.want != 0) {
					s.Errorf("got %+v for another amount", got)
				}
			})
		})
	}
}

// Printing a map that contains itself would end the process.
func TestTheSavedTextOfAPanicIsMaskedAndHasNoMap(t *testing.T) {
	cyclic := map[string]any{}
	cyclic["parent"] = cyclic
	long := "'" + strings.Repeat("a", 190) + "' ann.lee@example.com"
	for want, value := range map[string]any{
		"dedup: handler panicked: # #":                                         long,
		"dedup: handler panicked: no account for #":                            "no account for ann@example.com",
		"dedup: handler panicked with a value of type map[string]interface {}": cyclic,
	} {
		inShop(t, func(s *shop) {
			s.guard.Deliver(s.Context(), dedup.Delivery{Key: key("1")}, func(context.Context) error { panic(value) })
			time.Sleep(2 * time.Second)
			if got := s.entry().ErrorText; got != want {
				s.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestTheLastChangeIsShownForADayOrAsLongAsItsRecord(t *testing.T) {
	for name, c := range map[string]struct{ record, change, want time.Duration }{
		"both records are short":   {time.Hour, time.Hour, day},
		"the old record is longer": {3 * day, time.Hour, 3 * day},
		"the new record is longer": {time.Hour, 2 * day, 2 * day},
	} {
		inQuietShop(t, name, func(s *shop) {
			d := dedup.Delivery{Key: key("1"), Policy: dedup.Policy{Retention: c.record}}
			s.guard.Deliver(s.Context(), d, returns(dedup.Permanent(errBug)))
			changed := time.Now()
			s.wantChange(ops.Change{Action: ops.MarkDone, Retention: c.change}, ops.Done, "")
			line := `level=WARN msg="dedup: change" action=mark-done key=` + d.Key.String() + " was=dead"
			if !strings.Contains(s.changeLog.String(), line) {
				s.Errorf("got %q, want %q", &s.changeLog, line)
			}
			time.Sleep(c.want - time.Second)
			if e := s.entry(); e.Operator != "mark-done by ann: fixed" || !e.OperatorAt.Equal(changed) {
				s.Errorf("got %q at %v, want the change at %v", e.Operator, e.OperatorAt, changed)
			}
			time.Sleep(2 * time.Second)
			if got := s.entry().Operator; got != "" {
				s.Errorf("got %q after %v, want nothing", got, c.want)
			}
		})
	}
}

func TestAReplayLeavesTheKeyRetryingAndWarnsIfItWasDone(t *testing.T) {
	for status, runs := range map[ops.Status]int{ops.Done: 0, ops.Retrying: 1, ops.Dead: 0} {
		inShop(t, func(s *shop) {
			s.reach(status)
			r := s.results(s.Context(), ops.Change{Action: ops.Replay, Wait: -1, Force: true})[0]
			if !r.Changed || r.MessageID != "m1" || !errors.Is(r.Err, catalog.RunPending) || (r.Warning != nil) != (status == ops.Done) {
				s.Errorf("%s: got %+v, want m1 to be sent, with a warning only for a done key", status, r)
			}
			got := s.entry().Record
			if got.Status != store.StatusRetrying || got.Owner.Message() != 1 || got.Runs != runs || got.ExpiresIn < day {
				s.Errorf("%s: got %+v, want message 1 retrying for a day, after %d runs", status, got, runs)
			}
		})
	}
}

func TestReplayWaitsNoLongerThanNeeded(t *testing.T) {
	const ms = time.Millisecond
	nothing := func(*shop) {}
	runs := func(err error) func(*shop) {
		return func(s *shop) { s.guard.Deliver(s.Context(), dedup.Delivery{Key: key("1"), Message: 1}, returns(err)) }
	}
	rollsBack := func(s *shop) { s.saveMetadata(status.MetaError, "bug") }
	runsAgain := func(s *shop) {
		rollsBack(s)
		s.claim()
	}
	crashes := func(s *shop) {
		rollsBack(s)
		s.records.Claim(s.Context(), []store.Claim{
			{Key: key("1"), Owner: store.NewOwner(), Lease: 500 * ms, AttemptRetention: day},
		})
	}
	isChanged := func(s *shop) { s.saveMetadata(status.MetaOperator, "release") }
	for name, c := range map[string]struct {
		after100ms     func(*shop)
		wait, deadline time.Duration
		took           time.Duration
		want           error
	}{
		"the run succeeds":        {runs(nil), 0, day, 250 * ms, nil},
		"the run fails":           {runs(errBug), 0, day, 250 * ms, catalog.RunFailed},
		"the default wait ends":   {nothing, 0, day, 45 * time.Second, catalog.NotRun},
		"a short wait ends":       {nothing, 300 * ms, day, 300 * ms, catalog.NotRun},
		"the last poll sees it":   {runs(nil), 200 * ms, day, 200 * ms, nil},
		"the operator gives up":   {nothing, 0, 400 * ms, 400 * ms, catalog.NotRun},
		"the run is rolled back":  {rollsBack, 0, day, 45 * time.Second, catalog.RunFailed},
		"its retry is running":    {runsAgain, time.Second, day, time.Second, catalog.NotRun},
		"its retry crashes":       {crashes, time.Second, day, time.Second, catalog.RunFailed},
		"other metadata is saved": {isChanged, time.Second, day, time.Second, catalog.NotRun},
	} {
		inQuietShop(t, name, func(s *shop) {
			s.reach(ops.Retrying)
			ctx, cancel := context.WithTimeout(s.Context(), c.deadline)
			defer cancel()
			time.AfterFunc(100*ms, func() { c.after100ms(s) })
			start := time.Now()
			got := s.results(ctx, ops.Change{Action: ops.Replay, NeverRan: true, Wait: c.wait, Rate: 1e6})
			if took := time.Since(start).Round(ms); len(got) != 1 || !errors.Is(got[0].Err, c.want) || took != c.took {
				s.Errorf("got %+v after %v, want one result with %v after %v", got, took, c.want, c.took)
			}
		})
	}
}

func TestAReplayDoesNotWaitForASilentStoreOncePerKey(t *testing.T) {
	inShop(t, func(s *shop) {
		for i := range uint64(5) {
			s.deliver(fmt.Sprint(i), i+1, nil)
		}
		start := time.Now()
		s.use(faulty{s.memory(), func(ctx context.Context, call string) error {
			if call == "get" && time.Since(start) > 100*time.Millisecond {
				<-ctx.Done()
			}
			return ctx.Err()
		}})
		err := s.apply(ops.Change{Action: ops.Replay, Wait: time.Second, Force: true}, s.selected(everything))
		if took := time.Since(start); !strings.Contains(fmt.Sprint(err), "as far as can be "+
			"determined") || took > time.Minute {
			s.Errorf("got %v after %v, want an unknown result within a minute", err, took)
		}
	})
}

func TestAReplayContinuesWhenOneOfAThousandMessagesHasRun(t *testing.T) {
	for name, run := range map[string]func(*shop){
		"it succeeds":       func(s *shop) { s.guard.Deliver(s.Context(), dedup.Delivery{Key: key("1")}, returns(nil)) },
		"it is rolled back": func(s *shop) { s.saveMetadata(status.MetaError, "bug") },
	} {
		inQuietShop(t, name, func(s *shop) {
			s.deliver("1", 1, errBug)
			s.deliver("2", 2, errBug)
			rejected := slices.Repeat([]ops.Entry{{Key: key("3"), Status: ops.Running}}, 999)
			time.AfterFunc(time.Second, func() { run(s) })
			entries := slices.Concat(rejected, s.selected(everything))
			c := ops.Change{Action: ops.Replay, Who: "ann", Reason: "fixed", NeverRan: true}
			if err := s.Apply(s.Context(), c, entries, func(ops.Result) {}); err != nil || len(s.sent) != 2 {
				s.Errorf("got %v and messages %v, want both to be sent", err, s.sent)
			}
		})
	}
}

// edited is a store that shows records which a store in memory cannot have.
type edited struct {
	*memstore.Store
	edit func(*store.Record)
}

func (e edited) Get(ctx context.Context, k store.Key) (store.Record, error) {
	r, err := e.Store.Get(ctx, k)
	e.edit(&r)
	return r, err
}

func TestACorruptRecordWithStepsCanBeForgottenButNotReplayed(t *testing.T) {
	inShop(t, func(s *shop) {
		s.pay(1, errBug)
		s.use(edited{s.memory(), func(r *store.Record) { r.Status = store.StatusCorrupt }})
		s.wantChange(replay, ops.Corrupt, "would lose its steps")
		s.wantChange(forget, ops.Absent, "")
	})
}

func TestARecordFromJavaCanBeRestoredButNotReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.use(edited{s.memory(), func(r *store.Record) { *r = store.Record{Status: r.Status} }})
		s.claim()
		s.wantChange(ops.Change{Action: ops.Release}, ops.Running, "a Java consumer")
		time.Sleep(2 * time.Hour)
		s.reach(ops.Done)
		s.down = errDown
		s.wantChange(replay, ops.Done, "restored to done")
	})
}

func TestThePlaceholderIsRejectedAsAReason(t *testing.T) {
	for reason, rejected := range map[string]bool{
		"WHY": true, "why": true, "<WHY>": true, " 'Why' ": true, "why not": false, "WHY-12": false, "银行已恢复": false,
	} {
		err := ops.Change{Action: ops.Replay, Who: "ann", Reason: reason}.Validate()
		if errors.Is(err, store.ErrInvalid) != rejected {
			t.Errorf("%q: got %v, want rejected %t", reason, err, rejected)
		}
	}
}

func TestChangeKeepsFingerprintMissingFromItsList(t *testing.T) {
	for change, failure := range map[*ops.Change]error{&markDone: errBug, &replay: nil} {
		inShop(t, func(s *shop) {
			s.pay(7, failure)
			s.down = errDown
			listed := s.selected(everything)
			listed[0].Record.Fingerprint = 0
			err := s.apply(*change, listed)
			if got := s.entry().Record.Fingerprint; got != 7 {
				s.Errorf("%s: got the fingerprint %d after %v, want 7", change.Action, got, err)
			}
		})
	}
}
