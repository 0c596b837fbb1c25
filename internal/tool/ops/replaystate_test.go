package ops_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// mortalStore is the store of a command that is killed before one of its writes. Sending a message counts as a write.
type mortalStore struct {
	store.Store
	writesLeft int
}

// write stops the calling goroutine if the command is dead. Its deferred calls then stop in the same way.
func (m *mortalStore) write() {
	m.writesLeft--
	if m.writesLeft < 0 {
		runtime.Goexit()
	}
}

func (m *mortalStore) Claim(ctx context.Context, claims []store.Claim) {
	m.write()
	m.Store.Claim(ctx, claims)
}

func (m *mortalStore) Settle(ctx context.Context, settlements []store.Settlement) {
	m.write()
	m.Store.Settle(ctx, settlements)
}

func (m *mortalStore) PutMetadata(ctx context.Context, entries []store.Metadata) error {
	switch {
	case m.writesLeft < 0: // Only the goroutine of the key has stopped.
		return nil
	case strings.HasPrefix(entries[0].Group, "key "), strings.HasPrefix(entries[0].Text, "replayed"):
		m.write()
	}
	return m.Store.PutMetadata(ctx, entries)
}

// addSlow adds a message whose replays wait in the retry topic.
func (f *deadLetterFixture) addSlow(id string, m inspect.Message, e *status.Failure) inspect.Message {
	m = f.add(id, m, e)
	f.broker.Messages[len(f.broker.Messages)-1].Send = func(context.Context) error {
		f.beforeSend()
		f.mu.Lock()
		defer f.mu.Unlock()
		f.sent = append(f.sent, m.Number)
		retry := inspect.Message{Key: m.Key, Number: m.Number, Topic: inspect.RetryTopic, Stored: time.Now()}
		f.broker.Messages = append(f.broker.Messages, retry)
		return nil
	}
	return m
}

// settle lets a consumer claim the key of m, and end that claim.
func (f *deadLetterFixture) settle(m inspect.Message, dead bool) {
	one := contract.Single(f.store)
	owner := store.NewOwner().For(m.Number)
	_, err := one.Claim(f.Context(), store.Claim{Key: m.Key, Owner: owner, Lease: time.Minute, AttemptRetention: day})
	f.check(err)
	if dead {
		f.check(one.DeadLetter(f.Context(), m.Key, owner, day))
	} else {
		f.check(one.Release(f.Context(), m.Key, owner, true))
	}
}

// replay returns the texts of the results.
func (f *deadLetterFixture) replay(ctx context.Context, c ops.Change, entries []ops.Entry) (text string) {
	c.Action = ops.Replay
	c.Who = "ann"
	c.Reason = "test"
	_ = f.admin.Apply(ctx, c, entries, func(r ops.Result) { text += fmt.Sprintln(r.Err, r.Warning) }) // ctx may end.
	return text
}

// startingPoints stage a message, and return how a command selects it and which flags that command has.
var startingPoints = map[string]func(*deadLetterFixture, string) (inspect.Message, ops.Change){
	"a dead letter": func(f *deadLetterFixture, id string) (inspect.Message, ops.Change) {
		m := f.addSlow(id, inspect.Message{Dead: true}, &status.Failure{})
		f.settle(m, true)
		return m, ops.Change{}
	},
	"a dead letter without a record": func(f *deadLetterFixture, id string) (inspect.Message, ops.Change) {
		return f.addSlow(id, inspect.Message{Dead: true}, &status.Failure{}), ops.Change{}
	},
	"a message that the broker has given up": func(f *deadLetterFixture, id string) (inspect.Message, ops.Change) {
		m := f.addSlow(id, inspect.Message{Dead: true}, nil)
		f.settle(m, false)
		time.Sleep(time.Second)
		f.broker.Messages[len(f.broker.Messages)-1].Stored = time.Now()
		return m, ops.Change{}
	},
	"a dead letter that needs force": func(f *deadLetterFixture, id string) (inspect.Message, ops.Change) {
		return f.addSlow(id, inspect.Message{Dead: true}, &status.Failure{Steps: true}), ops.Change{Force: true}
	},
	"a message from an audit": func(f *deadLetterFixture, id string) (inspect.Message, ops.Change) {
		return f.addSlow(id, inspect.Message{}, nil), ops.Change{NeverRan: true}
	},
}

// selectAll returns the dead letters, or else the messages of the topic as an audit names them.
func (f *deadLetterFixture) selectAll() (entries []ops.Entry) {
	for i, m := range f.broker.Messages {
		if !m.Dead && m.Topic == "" {
			entries = append(entries, atOffsetZero(m))
			entries[i].Message.Offset = int64(i)
		}
	}
	return append(entries, f.list().All()...)
}

func TestTheSameCommandFinishesAnInterruptedReplay(t *testing.T) {
	for name, stage := range startingPoints {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newDeadLetterFixture(t)
				f.watch(time.Time{})
				var c ops.Change
				for i := range 10 {
					_, c = stage(f, fmt.Sprint(i))
				}
				time.Sleep(time.Minute)
				ctx, cancel := context.WithTimeout(t.Context(), 75*time.Millisecond)
				defer cancel()
				f.replay(ctx, c, f.selectAll())
				first := len(f.sent)
				got := f.replay(t.Context(), c, f.selectAll())
				if first != 7 || strings.Count(got, "sent at 20") != first || strings.Count(got, ", not yet run") != 10 {
					t.Errorf("the first command has sent %d, and the second says:\n%s", first, got)
				}
				if len(f.sent) != 10 || len(slices.Compact(slices.Sorted(slices.Values(f.sent)))) != 10 {
					t.Errorf("got the sends %v, want each message once", f.sent)
				}
			})
		})
	}
}

func TestRerunFinishesReplayKilledAtAnyWrite(t *testing.T) {
	const mostWrites = 9
	for name, stage := range startingPoints {
		for writes := range mostWrites + 1 {
			t.Run(fmt.Sprint(name, ", after ", writes), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newDeadLetterFixture(t)
					f.watch(time.Time{})
					_, c := stage(f, "A")
					time.Sleep(time.Minute)
					mortal := &mortalStore{f.store, writes}
					f.use(mortal)
					f.beforeSend = mortal.write
					c.Wait = -1
					f.replay(t.Context(), c, f.selectAll())
					f.use(f.store)
					f.beforeSend = func() {}
					got := f.replay(t.Context(), c, f.selectAll())
					if len(f.sent) != 1 || !strings.Contains(got, ", not yet run") {
						t.Errorf("got %d sends and %q, want one send", len(f.sent), got)
					}
				})
			})
		}
	}
}

func TestOverlappingReplaysSendEachMessageOnce(t *testing.T) {
	for name, stage := range startingPoints {
		for delay := range 30 {
			synctest.Test(t, func(t *testing.T) {
				f := newDeadLetterFixture(t)
				f.watch(time.Time{})
				var c ops.Change
				for i := range 20 {
					_, c = stage(f, fmt.Sprint(i))
				}
				time.Sleep(time.Minute)
				entries := f.selectAll()
				f.admin, _ = ops.New(&distantStore{Store: f.store}, ops.Options{
					Application: "g", Topics: []string{"t"}, Broker: guardedBroker{&f.broker, &f.mu},
					ChangeLog: slog.New(slog.DiscardHandler),
				})
				c.Rate = 1000
				c.Wait = -1
				var first sync.WaitGroup
				first.Go(func() { f.replay(t.Context(), c, entries) })
				time.Sleep(time.Duration(delay) * time.Millisecond)
				f.replay(t.Context(), c, append(entries[10:], entries[10]))
				first.Wait()
				if len(f.sent) != 20 || len(slices.Compact(slices.Sorted(slices.Values(f.sent)))) != 20 {
					t.Errorf("%s, %d ms apart: got the sends %v, want each message once", name, delay, f.sent)
				}
			})
		}
	}
}

// guardedBroker is a broker that can be read while messages are sent.
type guardedBroker struct {
	inspect.Broker
	mu *sync.Mutex
}

func (b guardedBroker) Queues(ctx context.Context, topic string) ([]inspect.Queue, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Broker.Queues(ctx, topic)
}

func (b guardedBroker) Read(ctx context.Context, ranges []inspect.Range, visit func(inspect.Message) bool) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Broker.Read(ctx, ranges, visit)
}

// retryReadCounter is a broker that counts the reads of its retry topic.
type retryReadCounter struct {
	inspect.Broker
	reads int
}

func (b *retryReadCounter) Queues(ctx context.Context, topic string) ([]inspect.Queue, error) {
	if topic == inspect.RetryTopic {
		b.reads++
	}
	return b.Broker.Queues(ctx, topic)
}

func TestAReplayDoesNotReadTheRetryTopicForEachRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		f.watch(time.Time{})
		for range 20 { // Each message of one key needs a round of its own.
			f.addSlow("A", inspect.Message{Dead: true}, &status.Failure{})
		}
		time.Sleep(time.Minute)
		entries := f.selectAll()
		broker := &retryReadCounter{Broker: &f.broker}
		f.admin, _ = ops.New(f.store, ops.Options{
			Application: "g", Topics: []string{"t"}, Broker: broker, ChangeLog: slog.New(slog.DiscardHandler),
		})
		f.replay(t.Context(), ops.Change{Wait: -1, NeverRan: true}, entries)
		if len(f.sent) != 20 || broker.reads > 1 {
			t.Errorf("got %d sends and %d reads of the retry topic, want 20 and at most 1", len(f.sent), broker.reads)
		}
	})
}

func TestALongWaitFindsTheOutcomeOfEveryKey(t *testing.T) {
	const keys = 350
	for _, wait := range []time.Duration{time.Millisecond, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			f := newDeadLetterFixture(t)
			f.watch(time.Time{})
			var last inspect.Message
			for i := range keys {
				last, _ = startingPoints["a dead letter"](f, fmt.Sprint(i))
			}
			time.Sleep(time.Minute)
			var phases []ops.Phase
			c := ops.Change{Wait: wait, OnPhase: func(p ops.Phase, left int) {
				if p == ops.Waiting && !slices.Contains(phases, p) {
					f.settle(last, true)
				}
				if p == ops.Waiting && left == keys && len(phases) > 20 {
					t.Errorf("the last key has not been read after %d steps", len(phases))
				}
				phases = append(phases, p)
			}}
			got := f.replay(t.Context(), c, f.selectAll())
			if strings.Count(got, catalog.RunDead.Error()) != 1 || strings.Count(got, "not yet run") != keys-1 {
				t.Errorf("wait %v: got %s, want one dead letter", wait, got)
			}
			if want := []ops.Phase{ops.Finding, ops.Checking, ops.Waiting}; !slices.Equal(slices.Compact(phases), want) {
				t.Errorf("got the phases %v, want %v", phases, want)
			}
		})
	}
}

// slowMetadata is a store that needs a millisecond for each group of metadata.
type slowMetadata struct{ store.Store }

func (s slowMetadata) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	time.Sleep(time.Duration(len(groups)) * time.Millisecond)
	return s.Store.GetMetadata(ctx, groups)
}

func TestALargeReplayFindsTheTransactionsThatFailedQuickly(t *testing.T) {
	const keys = 100
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		f.watch(time.Time{})
		for i := range keys {
			m := f.add(fmt.Sprint(i), inspect.Message{Dead: true}, &status.Failure{})
			failure := store.Metadata{Group: status.KeyGroup(m.Key), Name: status.MetaError, Text: "bug", Retention: day}
			f.broker.Messages[i].Send = func(ctx context.Context) error {
				time.Sleep(20 * time.Millisecond)
				return f.store.PutMetadata(ctx, []store.Metadata{failure})
			}
		}
		time.Sleep(time.Minute)
		f.use(slowMetadata{f.store})
		got := f.replay(t.Context(), ops.Change{Wait: time.Second}, f.selectAll())
		if failed := strings.Count(got, catalog.RunRetried.Error()); failed != keys {
			t.Errorf("got %d failed runs, want %d", failed, keys)
		}
	})
}

func TestNeverRanDoesNotRepeatReplayConsumedWithoutRecord(t *testing.T) {
	for name, stage := range startingPoints {
		for _, pause := range []time.Duration{time.Minute, 5 * time.Hour} {
			t.Run(fmt.Sprint(name, ", after ", pause), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newDeadLetterFixture(t)
					f.watch(time.Time{})
					m, c := stage(f, "A")
					time.Sleep(time.Minute)
					f.replay(t.Context(), c, f.selectAll())
					f.wantReplayState(m, "not yet run", "has not run yet")
					f.broker.Committed = map[string]int64{inspect.RetryTopic: 1}
					time.Sleep(pause)
					f.wantReplayState(m, "so it may have run", "may have run without leaving a record")
					for _, entries := range [][]ops.Entry{f.selectAll(), {f.get(m)}} {
						got := f.replay(t.Context(), ops.Change{NeverRan: true}, entries)
						if len(f.sent) != 1 || !strings.Contains(got, "an earlier replay already sent it") {
							t.Errorf("got %q after %d sends, want a rejection after one", got, len(f.sent))
						}
					}
				})
			})
		}
	}
}

// wantReplayState wants the entry of the key of m and its dead letter to end with these texts about its replay.
func (f *deadLetterFixture) wantReplayState(m inspect.Message, want, note string) {
	entries := []ops.Entry{f.get(m)}
	f.admin.FollowReplays(f.Context(), entries)
	if got := fmt.Sprint(entries[0].ReplayState()); !strings.HasSuffix(got, want) {
		f.Errorf("got the state %q, want %q", got, want)
	}
	for _, e := range f.list().Retrying {
		if !strings.HasSuffix(fmt.Sprint(e.Message.Note), note) {
			f.Errorf("got the note %q, want %q", e.Message.Note, note)
		}
	}
}

// searchedStore is like the shards of dedupctl, where a key without a record has no known shard.
type searchedStore struct{ store.Store }

func (searchedStore) SearchShards(context.Context, store.Key) ([]contract.ShardRecord, error) {
	return nil, nil
}

func (searchedStore) Doubt() error { return nil }

func TestRerunFinishesKilledReplayOfKeyWithoutShard(t *testing.T) {
	for writes := range 6 {
		synctest.Test(t, func(t *testing.T) {
			f := newDeadLetterFixture(t)
			f.watch(time.Time{})
			_, c := startingPoints["a dead letter without a record"](f, "A")
			time.Sleep(time.Minute)
			mortal := &mortalStore{f.store, writes}
			f.use(searchedStore{mortal})
			f.beforeSend = mortal.write
			c.Wait = -1
			f.replay(t.Context(), c, f.selectAll())
			f.use(searchedStore{f.store})
			f.beforeSend = func() {}
			if len(f.sent) == 0 && len(f.list().Open) != 1 {
				t.Errorf("after %d writes: got %+v, want an open dead letter", writes, f.list().All())
			}
			got := f.replay(t.Context(), c, f.selectAll())
			if len(f.sent) != 1 || !strings.Contains(got, ", not yet run") {
				t.Errorf("after %d writes: got %d sends and %q, want one send", writes, len(f.sent), got)
			}
		})
	}
}

// stoppedGroup is a broker whose group has no consumer.
type stoppedGroup struct{ inspect.Broker }

func (stoppedGroup) CheckGroup(context.Context, string, bool) error {
	return errors.New("it is stopped")
}

func TestKeylessDeadLetterDoesNotAbortReplayToStoppedGroup(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.add("", inspect.Message{Dead: true, Err: errors.New("no key")}, nil)
	f.add("A", inspect.Message{Dead: true}, &status.Failure{})
	f.admin, _ = ops.New(f.store, ops.Options{Application: "g", Broker: stoppedGroup{&f.broker}})
	if got := f.replay(t.Context(), ops.Change{}, f.list().Open); strings.Count(got, "it is stopped") != 2 {
		t.Errorf("got %q, want both dead letters rejected", got)
	}
}

func TestReplayedDeadLetterIsRetryingUntilItFailsAgain(t *testing.T) {
	fail := func(f *deadLetterFixture, m inspect.Message) {
		w := status.NewWriter(f.store, "g", store.NewOwner())
		w.AddRetrying(status.Failure{Key: m.Key, Number: m.Number}, day)
		w.AddMetadata(m.Key, status.MetaError, "timeout", day)
		f.check(w.Send(f.Context()))
		f.broker.Committed[inspect.RetryTopic] = 1
	}
	for name, c := range map[string]struct {
		then     func(*deadLetterFixture, inspect.Message)
		retrying bool
		replay   string // in the result of a second replay
		sends    int
	}{
		"no consumer has received it": {func(*deadLetterFixture, inspect.Message) {}, true, "UTC, not yet run", 1},
		"its run has failed": {func(f *deadLetterFixture, m inspect.Message) {
			f.settle(m, false)
			fail(f, m)
		}, true, "UTC, but its run failed and will be retried", 1},
		"its transaction has failed": {fail, true, "UTC, but its run failed and will be retried", 1},
		"a consumer without the library has received it": {func(f *deadLetterFixture, _ inspect.Message) {
			f.broker.Committed[inspect.RetryTopic] = 1
		}, true, "requires Change.Force", 1},
		"it has died again": {func(f *deadLetterFixture, m inspect.Message) {
			f.settle(m, true)
			fail(f, m)
			f.check(status.SaveDeadLetters(f.Context(), f.store, status.Failure{Key: m.Key, Number: m.Number}))
		}, false, "sent, not yet run", 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newDeadLetterFixture(t)
				f.watch(time.Time{})
				f.broker.Committed = map[string]int64{"t": 1}
				m, change := startingPoints["a dead letter"](f, "A")
				f.broker.Messages = append(f.broker.Messages, inspect.Message{Key: m.Key, Number: m.Number, Stored: m.Stored})
				time.Sleep(time.Minute)
				f.replay(t.Context(), change, f.list().All())
				c.then(f, m)
				time.Sleep(time.Minute)
				f.wantRetrying(c.retrying)
				if got := f.replay(t.Context(), change, f.list().All()); !strings.Contains(got, c.replay) || len(f.sent) != c.sends {
					t.Errorf("got %q after %d sends, want %q after %d", got, len(f.sent), c.replay, c.sends)
				}
			})
		})
	}
}

// wantRetrying wants all lists, the audit and a dismissal to agree whether the only dead letter is retrying or dead.
func (f *deadLetterFixture) wantRetrying(retrying bool) {
	want := ops.Dead
	if retrying {
		want = ops.Retrying
	}
	d := f.list()
	if len(d.All()) != 1 || d.All()[0].Status != want || (len(d.Open) == 0) != retrying {
		f.Errorf("got %+v, want one that is %s", d.All(), want)
	}
	var listed []ops.Status
	for e, err := range f.admin.ListWith(f.Context(), ops.Selection{}, d) {
		f.check(err)
		listed = append(listed, e.Status)
	}
	if !slices.Equal(listed, []ops.Status{want}) {
		f.Errorf("got the list %v, want one that is %s", listed, want)
	}
	report, err := f.admin.Audit(f.Context(), ops.AuditOptions{Topic: "t", Since: time.Now().Add(-time.Hour)})
	if err != nil || report.Dead+report.Retrying != 1 || (report.Retrying == 1) != retrying {
		f.Errorf("got the audit %+v and %v, want one that is %s", report, err, want)
	}
	var rejection error
	dismiss := ops.Change{Action: ops.Dismiss, DryRun: true}
	f.check(f.admin.Apply(f.Context(), dismiss, d.All(), func(r ops.Result) { rejection = errors.Join(rejection, r.Err) }))
	if (rejection != nil) != retrying {
		f.Errorf("got %v from dismiss for a dead letter that is %s", rejection, want)
	}
}
