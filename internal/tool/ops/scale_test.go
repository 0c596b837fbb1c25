package ops_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// metered is a store that counts the metadata that is read from it.
type metered struct {
	store.Store
	mu   sync.Mutex // guards read
	read volume
}

type volume struct{ groups, entries, bytes int }

func (m *metered) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	entries, err := m.Store.GetMetadata(ctx, groups)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.read.groups += len(groups)
	m.read.entries += len(entries)
	for _, e := range entries {
		m.read.bytes += len(e.Text)
	}
	return entries, err
}

// runFor lets processes of an application count one delivery an hour. They are replaced every six hours.
func (s *shop) runFor(hours int, application string, processes int) {
	writers := make([]*status.Writer, processes)
	settings := status.Settings{Group: application, Application: application, Topics: map[string]status.Values{"orders": {}}}
	for hour := range hours + 1 {
		for i := range writers {
			if hour%6 == 0 && (hour == 0 || hour < hours) {
				if hour > 0 {
					s.check(writers[i].SendReport(s.Context(), status.ProcessState{Ended: true}))
				}
				writers[i] = status.NewWriter(s.records, application, store.NewOwner())
				writers[i].SetSettings(settings, time.Hour)
			}
			writers[i].Count(store.Key{Application: application, Topic: "orders"}, status.Counts{Ran: 1}, time.Hour)
			s.check(writers[i].SendReport(s.Context(), status.ProcessState{}))
		}
		_, err := writers[0].Resolve(s.Context())
		s.check(errors.Join(err, writers[0].SaveCoverage(s.Context(), time.Time{}, nil)))
		if hour < hours {
			time.Sleep(time.Hour)
		}
	}
}

// addNeighbor saves every kind of entry for another application.
func (s *shop) addNeighbor(application string) {
	s.runFor(0, application, 2)
	k := store.Key{Application: application, Topic: "orders", ID: "1"}
	w := status.NewWriter(s.records, application, store.NewOwner())
	w.AddDead(status.Failure{Key: k, Number: 1})
	w.AddRetrying(status.Failure{Key: k, Number: 2}, time.Hour)
	w.SetBlocked([]status.BlockedMessage{{Name: "m1"}}, 0, []status.Request{{Name: "m0", Outcome: status.OutcomeDone}})
	s.check(w.SaveTopicEntries(s.Context(), status.Reset{Application: application}.Metadata()))
	s.check(w.Send(s.Context()))
}

// volumes returns how much metadata each kind of question reads, with an Admin that has read nothing yet.
func (s *shop) volumes() map[string]volume {
	ctx := s.Context()
	m := &metered{Store: s.records}
	w := status.NewWriter(m, "billing", store.NewOwner())
	errorOf := func(_ any, err error) error { return err }
	all := map[string]volume{}
	for name, ask := range map[string]func() error{
		"get":      func() error { return errorOf(s.Find(ctx, "", "1")) },
		"ls":       func() error { _, _, err := s.Select(ctx, everything); return err },
		"stuck":    func() error { return errorOf(s.Survey(ctx, "", 0)) },
		"blocked":  func() error { return errorOf(s.Blocked(ctx, "", 0)) },
		"letters":  func() error { return errorOf(s.DeadLetters(ctx, everything)) },
		"stats":    func() error { return errorOf(s.Stats(ctx, time.Time{})) },
		"settings": func() error { return errorOf(s.Settings(ctx)) },
		"audit":    func() error { return errorOf(s.Audit(ctx, ops.AuditOptions{Since: time.Now().Add(-time.Hour)})) },
		"consumer": func() error {
			return errors.Join(errorOf(status.ReadInventory(ctx, m, "billing")), w.SaveCoverage(ctx, time.Time{}, nil))
		},
	} {
		m.read = volume{}
		s.use(m)
		s.check(ask())
		all[name] = m.read
	}
	return all
}

func TestOtherApplicationsCauseNoExtraReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.runFor(3, "billing", 2)
		s.volumes() // Its writer changes the coverage.
		alone := s.volumes()
		for i := range 5 {
			s.addNeighbor(fmt.Sprint("other", i))
		}
		for name, got := range s.volumes() {
			if got != alone[name] {
				t.Errorf("%s: got %+v, want %+v as without the others", name, got, alone[name])
			}
		}
		a, _ := ops.New(s.records, ops.Options{})
		stats, err := a.Stats(t.Context(), time.Time{})
		deadLetters, errDeadLetters := a.DeadLetters(t.Context(), everything)
		if len(stats.Topics) != 6 || len(deadLetters.Open) != 5 {
			t.Errorf("got %v and %v (%v, %v), want all applications", stats.Topics, deadLetters.Open, err, errDeadLetters)
		}
	})
}

func TestDayOfReportsAndDeploysCausesFewExtraReads(t *testing.T) {
	const processes = 40
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		s.runFor(24, "billing", processes)
		for name, got := range s.volumes() {
			if most := 5 * processes; got.entries > most {
				t.Errorf("%s: got %+v, want at most %d entries", name, got, most)
			}
		}
		for since, hours := range map[time.Duration]int64{0: 1, 5 * time.Hour: 6, 48 * time.Hour: 25} {
			stats, err := s.Stats(t.Context(), time.Now().Add(-since))
			if stats.Total.Ran != hours*processes || len(stats.Consumers) != processes {
				t.Errorf("since %v: got %+v of %d processes and %v, want %d runs of each of %d",
					since, stats.Total, len(stats.Consumers), err, hours, processes)
			}
		}
	})
}

func TestAReplayDoesNotReadTheProcessesForEachKey(t *testing.T) {
	const keys = 20
	inShop(t, func(s *shop) {
		for i := range keys {
			s.deliver(fmt.Sprint(i), uint64(i+1), dedup.Permanent(errBug))
		}
		entries := s.selected(everything)
		reads := 0
		s.use(faulty{s.memory(), func(_ context.Context, call string) error {
			if call == "get reports" {
				reads++
			}
			return nil
		}})
		s.check(s.apply(ops.Change{Action: ops.Replay}, entries))
		if len(s.sent) != keys || reads >= keys/2 {
			s.Errorf("got %d messages and %d reads, want %d and only a few", len(s.sent), reads, keys)
		}
	})
}

// distantStore is a store whose calls take a millisecond. It counts them.
type distantStore struct {
	store.Store
	mu       sync.Mutex // guards what follows
	calls    int
	waits    int // how many calls were made one after another
	lastWait time.Time
	active   int
	peak     int // of active
}

func (d *distantStore) call() {
	d.mu.Lock()
	d.calls++
	if time.Since(d.lastWait) >= time.Millisecond {
		d.waits++
		d.lastWait = time.Now()
	}
	d.active++
	d.peak = max(d.peak, d.active)
	d.mu.Unlock()
	time.Sleep(time.Millisecond)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.active--
}

func (d *distantStore) Get(ctx context.Context, k store.Key) (store.Record, error) {
	d.call()
	return d.Store.Get(ctx, k)
}

func (d *distantStore) Forget(ctx context.Context, k store.Key) error {
	d.call()
	return d.Store.Forget(ctx, k)
}

func (d *distantStore) LookUp(ctx context.Context, queries []store.DoneQuery) {
	d.call()
	d.Store.LookUp(ctx, queries)
}

func (d *distantStore) Claim(ctx context.Context, claims []store.Claim) {
	d.call()
	d.Store.Claim(ctx, claims)
}

func (d *distantStore) Settle(ctx context.Context, settlements []store.Settlement) {
	d.call()
	d.Store.Settle(ctx, settlements)
}

func (d *distantStore) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	d.call()
	return d.Store.GetMetadata(ctx, groups)
}

func (d *distantStore) PutMetadata(ctx context.Context, entries []store.Metadata) error {
	d.call()
	return d.Store.PutMetadata(ctx, entries)
}

func TestChangesOfManyKeysMakeFewCallsInARow(t *testing.T) {
	const keys = 300
	for name, c := range map[string]struct {
		change       ops.Change
		slow, repeat bool    // the messages do not run; an earlier replay has sent them
		calls, waits float64 // for each key
	}{
		"replay":               {change: ops.Change{Action: ops.Replay}, calls: 14.5, waits: 1},
		"replay without a run": {change: ops.Change{Action: ops.Replay}, slow: true, calls: 18, waits: 1.3},
		"repeated replay":      {change: ops.Change{Action: ops.Replay}, slow: true, repeat: true, calls: 7, waits: 1.2},
		"dry run of replay":    {change: ops.Change{Action: ops.Replay, DryRun: true}, calls: 4.5, waits: 1},
		"dry run of dismiss":   {change: ops.Change{Action: ops.Dismiss, DryRun: true}, calls: 3.5, waits: 0.5},
		"dry run of mark-done": {change: ops.Change{Action: ops.MarkDone, DryRun: true}, calls: 1.5, waits: 0.5},
		"dismiss":              {change: ops.Change{Action: ops.Dismiss}, calls: 6.5, waits: 0.5},
		"mark-done":            {change: ops.Change{Action: ops.MarkDone}, calls: 6.5, waits: 0.5},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newDeadLetterFixture(t)
				f.watch(time.Time{})
				add := map[bool]func(string, inspect.Message, *status.Failure) inspect.Message{false: f.add, true: f.addSlow}
				for i := range keys {
					f.settle(add[c.slow](fmt.Sprint(i), inspect.Message{Dead: true}, &status.Failure{}), true)
				}
				time.Sleep(time.Minute)
				if c.repeat {
					f.replay(t.Context(), ops.Change{Wait: -1}, f.list().All())
				}
				entries := f.list().All()
				if c.change.Action == ops.MarkDone {
					entries, _, _ = f.admin.Select(t.Context(), everything) // The results are counted.
				}
				d := &distantStore{Store: f.store}
				f.use(d)
				c.change.Who = "ann"
				c.change.Reason = "test"
				c.change.Rate = 1e6
				c.change.Wait = time.Second
				fine := 0
				f.check(f.admin.Apply(t.Context(), c.change, entries, func(r ops.Result) {
					if (r.Err == nil && !c.slow) || (errors.Is(r.Err, catalog.RunPending) && c.slow) {
						fine++
					}
				}))
				calls := float64(d.calls) / keys
				waits := float64(d.waits) / keys
				if fine != keys || len(f.sent) > keys || calls > c.calls || waits > c.waits || d.peak > 32 {
					t.Errorf("got %d good results, %d sends, %.1f calls for each key, %.1f of them in a row, and %d at a time; "+
						"want %d, and at most %v, %v and 32", fine, len(f.sent), calls, waits, d.peak, keys, c.calls, c.waits)
				}
			})
		})
	}
}

// allocated returns how many bytes do allocates. The test must not be parallel.
func allocated(do func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	do()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

func TestDeadLettersAreNotCopiedAgainAndAgain(t *testing.T) {
	const n = 3000
	ctx := t.Context()
	s := newShop(t)
	var failures []status.Failure
	for i := range n {
		k := key(fmt.Sprint("A", i))
		number := uint64(i + 1)
		text := fmt.Sprintf("order %s: the bank returned %d", k.ID, 401+i%3)
		failures = append(failures, status.Failure{Key: k, Number: number, Error: "bank", ErrorText: text})
		s.messages = append(s.messages, inspect.Message{
			Key: k, Number: number, ID: fmt.Sprint("m", i), Topic: inspect.DeadLetterTopic, Dead: true,
		})
	}
	s.check(status.SaveDeadLetters(ctx, s.records, failures...))
	inventory := allocated(func() {
		_, err := status.ReadInventory(ctx, s.records, "billing")
		s.check(err)
	})
	var d ops.DeadLetters
	var groups []ops.Group
	var err error
	listing := allocated(func() { d, err = s.DeadLetters(ctx, everything) }) - inventory
	grouping := allocated(func() { groups = d.Groups() })
	checking := allocated(func() { s.check(s.Checker(d).Check(ctx, replay, d.Open...).Err) })
	if err != nil || d.Unseen != nil || len(d.Open) != n || len(groups) != 3 {
		t.Fatalf("got %d dead letters in %d groups (%v, %v), want %d in 3", len(d.Open), len(groups), err, d.Unseen, n)
	}
	for step, bytes := range map[string]struct{ got, most int }{
		"listing": {listing / n, 8000}, "grouping": {grouping / n, 2000}, "checking": {checking / n, 300},
	} {
		if bytes.got > bytes.most {
			t.Errorf("%s: got %d bytes for each dead letter, want at most %d", step, bytes.got, bytes.most)
		}
	}
}
