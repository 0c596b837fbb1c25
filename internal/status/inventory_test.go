package status_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"
	"weak"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func message(n int) status.Failure {
	return status.Failure{Key: store.Key{Application: "billing", Topic: "orders", ID: fmt.Sprint(n)}, Number: uint64(n)}
}

func newStore() *memstore.Store {
	s, _ := memstore.New(memstore.Options{})
	return s
}

func wantList(t *testing.T, s store.Store, want string) {
	t.Helper()
	list, err := status.ReadInventory(t.Context(), s, "billing")
	counts := map[status.State]int{}
	for _, e := range list.Entries {
		counts[e.State]++
	}
	if got := fmt.Sprint(counts, list.MissingDead, list.MissingRetrying); err != nil || got != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

func ExampleReadInventory() {
	ctx := context.Background()
	s := newStore()
	_ = status.SaveDeadLetters(ctx, s, message(42))
	list, _ := status.ReadInventory(ctx, s, "billing")
	fmt.Println(list.Entries[0].Key, list.Entries[0].State)
	// Output: billing:orders::42 open
}

func TestAKeylessMessageIsDismissedReopenedAndResolved(t *testing.T) {
	s := newStore()
	e := message(1)
	keyless := e
	keyless.Key.ID = ""
	foreign := e
	foreign.Key.Application = "shipping"
	status.SaveDeadLetters(t.Context(), s, keyless, foreign)
	status.SetState(t.Context(), s, status.Dismissed, "a test order", e.ID())
	wantList(t, s, "map[dismissed:1] 0 0")
	status.SaveDeadLetters(t.Context(), s, e)
	wantList(t, s, "map[open:1] 0 0")
	contract.Single(s).Complete(t.Context(), e.Key, store.NewOwner(), time.Hour)
	wantList(t, s, "map[resolved:1] 0 0")
}

// slowNotes is a store that takes a while to start reading the states of messages.
type slowNotes struct{ store.Store }

func (s slowNotes) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	if strings.HasPrefix(groups[0], "inventory message") {
		time.Sleep(5 * time.Second)
	}
	return s.Store.GetMetadata(ctx, groups)
}

// An entry or a state without a checksum is from format 1, or from a consumer of that version in the same group.
func TestChecksumsSeparateMessagesAndAcceptEntriesWithoutOne(t *testing.T) {
	plain := message(1)
	first := plain
	first.Checksum = 1
	second := plain
	second.Checksum = 2
	failed := first
	failed.HandlerFailed = true
	rejected := first
	rejected.DeadBefore = true
	type step func(context.Context, store.Store, *status.Writer) error
	save := func(e status.Failure) step {
		return func(ctx context.Context, s store.Store, _ *status.Writer) error {
			return status.SaveDeadLetters(ctx, s, e)
		}
	}
	redeliver := func(e status.Failure) step {
		return func(ctx context.Context, _ store.Store, w *status.Writer) error { return w.SaveDead(ctx, e) }
	}
	dismiss := func(e status.Failure) step {
		return func(ctx context.Context, s store.Store, _ *status.Writer) error {
			return status.SetState(ctx, s, status.Dismissed, "", e.FullID())
		}
	}
	resend := func(e status.Failure) step {
		return func(ctx context.Context, _ store.Store, w *status.Writer) error {
			return w.SaveReplaced(ctx, e.FullID(), "")
		}
	}
	for name, c := range map[string]struct {
		steps []step
		want  string
	}{
		"both versions list it":              {[]step{save(plain), save(first), save(plain)}, "open:1"},
		"another record dies":                {[]step{save(first), dismiss(first), redeliver(second)}, "dismissed:1 open:1"},
		"the later one is dismissed":         {[]step{save(first), save(second), dismiss(second)}, "dismissed:1 open:1"},
		"it is redelivered":                  {[]step{save(first), dismiss(first), redeliver(first)}, "dismissed:1"},
		"its handler fails again":            {[]step{save(first), dismiss(first), redeliver(failed)}, "open:1"},
		"it fails again without a checksum":  {[]step{save(first), dismiss(first), save(plain)}, "open:1"},
		"an old dismissal has the same key":  {[]step{save(plain), dismiss(plain), redeliver(rejected)}, "dismissed:1"},
		"an old dismissal may be of another": {[]step{save(plain), dismiss(plain), redeliver(second)}, "open:1"},
		"its copy has finished":              {[]step{save(first), resend(first)}, "dismissed:1"},
		"another event has its headers":      {[]step{save(first), resend(second)}, "open:1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStore()
				w := status.NewWriter(s, "billing", store.NewOwner())
				for _, do := range c.steps {
					if err := do(t.Context(), s, w); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Second)
				}
				wantList(t, s, "map["+c.want+"] 0 0")
				if name != "it fails again without a checksum" { // A slow store cannot show which came first.
					wantList(t, slowNotes{s}, "map["+c.want+"] 0 0")
				}
			})
		})
	}
}

func wantOpen(t *testing.T, s store.Store, want int) {
	t.Helper()
	if got, err := status.NewWriter(s, "billing", store.NewOwner()).Resolve(t.Context()); got != want || err != nil {
		t.Errorf("counted %d open dead letters, %v, want %d", got, err, want)
	}
}

func TestClosedDeadLettersDoNotHideOpenOnes(t *testing.T) {
	tier.Require(t, tier.Full)
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		var entries []status.Failure
		var ids []status.FailureID
		for n := range 100_105 {
			e := message(n + 1)
			entries = append(entries, e)
			ids = append(ids, e.ID())
		}
		status.SaveDeadLetters(t.Context(), s, entries[:5]...)
		time.Sleep(time.Hour)
		status.SaveDeadLetters(t.Context(), s, entries[5:]...)
		status.SetState(t.Context(), s, status.Dismissed, "", ids[5:10]...)
		status.SetState(t.Context(), s, status.Resolved, "", ids[10:]...)
		wantOpen(t, s, 5)
		wantList(t, s, "map[dismissed:5 open:5 resolved:99990] 0 0")
	})
}

// The old key of each message is done. Only its later entry, on a distant page, shows that it is open.
func TestEntriesOfAMessageAreMergedBeforeItIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		entries := make([]status.Failure, 6000)
		for n := range entries {
			entries[n] = message(n + 1)
			contract.Single(s).Complete(t.Context(), entries[n].Key, store.NewOwner(), time.Hour)
		}
		status.SaveDeadLetters(t.Context(), s, entries...)
		time.Sleep(time.Second)
		for n := range entries {
			entries[n].Key.ID += "-corrected"
		}
		status.SaveDeadLetters(t.Context(), s, entries...)
		wantOpen(t, s, 6000)
		wantList(t, s, "map[open:6000] 0 0")
	})
}

func TestDeadLettersBeyondALimitAreCounted(t *testing.T) {
	for name, c := range map[string]struct {
		tier            tier.Tier
		dead, sendEvery int
		want            string
	}{
		"more than the retrying messages": {tier.Quick, 10_200, 1000, "map[open:10200] 0 0"},
		"while nothing is saved":          {tier.Full, 25_000, 25_000, "map[open:24975] 25 0"},
		"in one day":                      {tier.Long, 100_003, 1000, "map[open:100000] 3 0"},
	} {
		t.Run(name, func(t *testing.T) {
			tier.Require(t, c.tier)
			synctest.Test(t, func(t *testing.T) {
				s := newStore()
				w := status.NewWriter(s, "billing", store.NewOwner())
				for n := 1; n <= c.dead; n++ {
					w.AddDead(message(n))
					if n%c.sendEvery == 0 || n == c.dead {
						w.Send(t.Context())
					}
				}
				wantList(t, s, c.want)
				time.Sleep(24 * time.Hour)
				w.AddDead(message(-1))
				w.Send(t.Context())
				time.Sleep(status.DeadLetterRetention - time.Hour)
				wantList(t, s, "map[open:1] 0 0")
			})
		})
	}
}

// beforeRenewal is a store that calls a function just before it saves a renewal.
type beforeRenewal struct {
	store.Store
	do func()
}

func (s beforeRenewal) PutMetadata(ctx context.Context, entries []store.Metadata) error {
	if strings.Contains(entries[0].Group, "renewals") {
		s.do()
		time.Sleep(time.Second)
	}
	return s.Store.PutMetadata(ctx, entries)
}

func TestADeadLetterIsListedUntilItIsClosedAndNeverReopens(t *testing.T) {
	const day = 24 * time.Hour
	e := message(1)
	e.Checksum = 7
	e.ErrorText = `the bank says "no" \ #`
	closers := map[string]func(context.Context, store.Store){
		"dismissed": func(ctx context.Context, s store.Store) { status.SetState(ctx, s, status.Dismissed, "", e.FullID()) },
		"dismissed without a checksum": func(ctx context.Context, s store.Store) {
			status.SetState(ctx, s, status.Dismissed, "", e.ID())
		},
		"replaced": func(ctx context.Context, s store.Store) {
			status.NewWriter(s, "billing", store.NewOwner()).SaveReplaced(ctx, e.FullID(), "")
		},
		"done": func(ctx context.Context, s store.Store) {
			contract.Single(s).Complete(ctx, e.Key, store.NewOwner(), 2*day)
		},
	}
	for how, closeIt := range closers {
		for when, c := range map[string]struct {
			closedOn         int // the day; 0 means during the first renewal
			downFrom, downTo int // the days on which no consumer runs
		}{
			"before a renewal":          {closedOn: 6},
			"during a renewal":          {},
			"just after a renewal":      {closedOn: 7},
			"on day 32":                 {closedOn: 32},
			"after six days of silence": {closedOn: 40, downFrom: 7, downTo: 12},
		} {
			t.Run(how+" "+when, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newStore()
					open := 1
					closeNow := func() {
						closeIt(t.Context(), s)
						open = 0
					}
					consumers := beforeRenewal{s, func() {}}
					if c.closedOn == 0 {
						consumers.do = closeNow
					}
					status.SaveDeadLetters(t.Context(), s, e)
					time.Sleep(time.Hour)
					for today := 1; today <= 80 && !t.Failed(); today++ {
						time.Sleep(day)
						if today < c.downFrom || today > c.downTo {
							wantOpen(t, consumers, open)
						}
						list, _ := status.ReadInventory(t.Context(), s, "")
						if open == 1 && (len(list.Entries) != 1 || list.Entries[0].ErrorText != e.ErrorText) {
							t.Errorf("day %d: got %+v, want the dead letter", today, list)
						}
						if today == c.closedOn {
							closeNow()
						}
					}
					wantList(t, s, "map[] 0 0")
				})
			})
		}
	}
}

func TestTheShortNoteOfAnOlderConsumerDoesNotReopenARenewedDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		e := message(1)
		status.SaveDeadLetters(t.Context(), s, e)
		for range 2 {
			time.Sleep(8 * 24 * time.Hour)
			wantOpen(t, s, 1)
		}
		w := status.NewWriter(s, "billing", store.NewOwner())
		w.AddRetrying(e, time.Hour)
		w.Send(t.Context())
		note := store.Metadata{Group: "inventory message " + string(e.ID()), Name: "state", Text: "resolved ", Retention: time.Hour}
		s.PutMetadata(t.Context(), []store.Metadata{note})
		for range 2 {
			time.Sleep(40 * time.Minute)
			wantOpen(t, s, 0)
		}
	})
}

func TestARetryingMessageThatIsDoneOrExpiredFreesItsSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		w := status.NewWriter(s, "billing", store.NewOwner())
		for n := range status.MaxFailures + 3 {
			w.AddRetrying(message(n), time.Hour)
		}
		w.Send(t.Context())
		for n := range 2 {
			contract.Single(s).Complete(t.Context(), message(n).Key, store.NewOwner(), time.Hour)
		}
		time.Sleep(time.Minute)
		w.Send(t.Context())
		w.AddRetrying(message(-1), time.Hour)
		w.Send(t.Context())
		wantList(t, s, "map[open:9999] 0 3")
		time.Sleep(2 * time.Hour)
		w.Send(t.Context())
		w.AddRetrying(message(-2), time.Hour)
		w.AddRetrying(message(-3), time.Hour)
		w.Send(t.Context())
		wantList(t, s, "map[open:2] 0 0")
	})
}

func TestAHugeKeyIsNotKeptInMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		w := status.NewWriter(s, "billing", store.NewOwner())
		huge := func(n int) status.Failure {
			e := message(n)
			e.Key.Tag = strings.Repeat("x", 1<<20) + e.Key.ID
			e.Key.ID = []string{"", "short", e.Key.Tag}[n%3]
			return e
		}
		for n := range 6 {
			e := huge(n + 1)
			tag := weak.Make(unsafe.StringData(e.Key.Tag))
			if n == 5 {
				e.Key.ID = e.Key.Tag[:1]
				e.Key.Tag = ""
			}
			w.Count(e.Key, status.Counts{Failed: 1}, time.Hour)
			w.AddRetrying(e, time.Hour)
			runtime.GC()
			if tag.Value() != nil {
				t.Errorf("key %d is still in memory", n+1)
			}
		}
		contract.Single(s).Complete(t.Context(), huge(1).Key, store.NewOwner(), time.Hour)
		contract.Single(s).Complete(t.Context(), huge(2).Key, store.NewOwner(), time.Hour)
		w.Send(t.Context())
		wantList(t, s, "map[open:4] 0 0")
	})
}

func TestASuccessfulRetryLeavesNothingBehind(t *testing.T) {
	for doneFor, wantNote := range map[time.Duration]bool{time.Minute: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			s := newStore()
			hasNote := func() bool {
				entries := []status.Failure{message(1)}
				status.FillStates(t.Context(), s, entries)
				return !entries[0].At.IsZero()
			}
			w := status.NewWriter(s, "billing", store.NewOwner())
			w.AddRetrying(message(1), time.Hour)
			w.Send(t.Context())
			time.Sleep(10 * time.Second)
			contract.Single(s).Complete(t.Context(), message(1).Key, store.NewOwner(), doneFor)
			status.NewWriter(s, "billing", store.NewOwner()).Resolve(t.Context())
			time.Sleep(59 * time.Minute)
			wantList(t, s, "map[resolved:1] 0 0")
			if hasNote() != wantNote {
				t.Errorf("done for %v: got a note: %v, want %v", doneFor, !wantNote, wantNote)
			}
			time.Sleep(time.Minute)
			if hasNote() {
				t.Errorf("done for %v: the note outlasts its entry", doneFor)
			}
		})
	}
}

// slowLookUps is a store that counts its look-ups, each of which takes a second.
type slowLookUps struct {
	*memstore.Store
	calls atomic.Int64
	extra time.Duration // is added to that second
}

func (s *slowLookUps) LookUp(ctx context.Context, queries []store.DoneQuery) {
	s.calls.Add(1)
	time.Sleep(time.Second + s.extra)
	s.Store.LookUp(context.WithoutCancel(ctx), queries)
}

func TestOneProcessCountsForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &slowLookUps{Store: newStore()}
		status.SaveDeadLetters(t.Context(), s, message(1))
		for range 20 {
			go status.NewWriter(s, "billing", store.NewOwner()).Resolve(t.Context())
			time.Sleep(100 * time.Millisecond)
		}
		if open, err := status.NewWriter(s, "billing", store.NewOwner()).Resolve(t.Context()); open != 1 || err != nil || s.calls.Load() != 1 {
			t.Errorf("got %d, %v after %d look-ups, want 1 after one", open, err, s.calls.Load())
		}
	})
}

func TestASlowCountIsCachedForAtMostTenMinutes(t *testing.T) {
	for took, cached := range map[time.Duration]time.Duration{
		time.Second: time.Minute, 4 * time.Second: 200 * time.Second, time.Minute: 10 * time.Minute,
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &slowLookUps{Store: newStore(), extra: took - time.Second}
			w := status.NewWriter(s, "billing", store.NewOwner())
			status.SaveDeadLetters(t.Context(), s, message(1))
			w.Resolve(t.Context())
			status.SaveDeadLetters(t.Context(), s, message(2))
			time.Sleep(cached - 2*time.Second)
			before, _ := w.Resolve(t.Context())
			time.Sleep(3 * time.Second)
			if after, err := w.Resolve(t.Context()); before != 1 || after != 2 || err != nil {
				t.Errorf("a count of %v: got %d, then %d, %v; want 1 for %v, then 2", took, before, after, err, cached)
			}
		})
	}
}

func TestAnOldFailureIsLookedUpRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &slowLookUps{Store: newStore()}
		w := status.NewWriter(s, "billing", store.NewOwner())
		w.AddRetrying(message(1), 24*time.Hour)
		for range 3600 {
			w.Send(t.Context())
			time.Sleep(time.Second)
		}
		if n := s.calls.Load(); n < 12 || n > 60 {
			t.Errorf("got %d look-ups in an hour, want 12 to 60", n)
		}
	})
}

func FuzzEveryKeyIsReadBack(f *testing.F) {
	for _, part := range []string{"", "-", "~", "a:b\xff\x00", strings.Repeat("<", 255), strings.Repeat("x", 300), strings.Repeat("<", 20_000)} {
		f.Add(part, part)
	}
	f.Fuzz(func(t *testing.T, tag, id string) {
		s := newStore()
		e := message(1)
		e.Key.Tag = tag
		e.Key.ID = id
		e.MessageID = id
		want := e.Key.String()
		for range 2 { // A tool saves entries that it has read.
			err := status.SaveDeadLetters(t.Context(), s, e)
			list, _ := status.ReadInventory(t.Context(), s, "")
			if err != nil || len(list.Entries) != 1 || list.Entries[0].Key.String() != want || list.MissingDead != 0 {
				t.Fatalf("got %+v, %v, want %s", list, err, want)
			}
			e = list.Entries[0]
		}
	})
}
