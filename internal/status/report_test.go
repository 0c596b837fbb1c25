package status_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func Example() {
	ctx := context.Background()
	records, _ := memstore.New(memstore.Options{})
	w := status.NewWriter(records, "billing", store.NewOwner())
	w.Count(store.Key{Topic: "orders"}, status.Counts{Skipped: 1, Prevented: 1}, 0)
	_ = w.SendReport(ctx, status.ProcessState{})

	all, _ := status.ReadReports(ctx, records, "", time.Time{})
	fmt.Println(all[0].Application, all[0].Topics["orders"].Prevented)
	// Output: billing 1
}

// unreliable loses requests or replies.
type unreliable struct {
	store.Store
	request, reply error
	posts          int
}

func (u *unreliable) PutMetadata(ctx context.Context, entries []store.Metadata) error {
	if u.posts++; u.request != nil {
		return u.request
	}
	return errors.Join(u.Store.PutMetadata(ctx, entries), u.reply)
}

func bubble(t *testing.T, test func(*testing.T, *unreliable, *status.Writer)) {
	synctest.Test(t, func(t *testing.T) {
		records, _ := memstore.New(memstore.Options{})
		s := &unreliable{Store: records}
		test(t, s, status.NewWriter(s, "billing", store.NewOwner()))
	})
}

func sum(t *testing.T, s store.Monitor) (c status.Counts, latest status.Report) {
	t.Helper()
	all, err := status.ReadReports(t.Context(), s, "", time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	for _, latest = range all {
		for _, counts := range latest.Topics {
			c = c.Plus(counts)
		}
	}
	return c, latest
}

func TestCountsSurviveLostCallsAcrossHours(t *testing.T) {
	bubble(t, func(t *testing.T, s *unreliable, w *status.Writer) {
		lost := errors.New("lost")
		k := store.Key{Application: "billing", Topic: "orders", ID: "1"}
		w.AddMetadata(k, status.MetaError, "timeout", time.Hour)
		for _, fault := range [][2]error{{lost, nil}, {nil, lost}, {lost, nil}, {lost, nil}, {nil, lost}, {}} {
			time.Sleep(25 * time.Minute)
			s.request = fault[0]
			s.reply = fault[1]
			w.Count(store.Key{Topic: "orders"}, status.Counts{Ran: 1}, 0)
			_ = w.SendReport(t.Context(), status.ProcessState{})
		}
		if c, latest := sum(t, s); c.Ran != 6 || latest.LastMinute["orders"].Ran != 1 || latest.Minutes[30][0] != 1 {
			t.Errorf("got %+v and %+v, want 6 runs, one of them in the last minute", c, latest)
		}
		if entries, _ := s.GetMetadata(t.Context(), []string{status.KeyGroup(k)}); len(entries) != 1 {
			t.Errorf("got %v, want the class of the error", entries)
		}
	})
}

func TestAnIdleProcessWritesSeldomAndASilentOneIsGone(t *testing.T) {
	bubble(t, func(t *testing.T, s *unreliable, w *status.Writer) {
		for range 60 {
			_ = w.SendReport(t.Context(), status.ProcessState{})
			time.Sleep(time.Second)
		}
		alive := func() (n int) {
			for _, p := range must(status.ReadProcesses(t.Context(), s, "billing")) {
				if p.Alive() {
					n++
				}
			}
			return n
		}
		if s.posts != 12 || alive() != 1 {
			t.Errorf("got %d writes and %d running processes, want 12 and 1", s.posts, alive())
		}
		time.Sleep(20 * time.Second)
		if alive() > 0 {
			t.Error("a process that is silent for 20 s counts as alive")
		}
	})
}

func TestReportFitsWithAnyTopicsAndGauges(t *testing.T) {
	for _, name := range []string{"t", strings.Repeat("t", 249), strings.Repeat("\x00", 300), strings.Repeat("t", 1e5)} {
		bubble(t, func(t *testing.T, s *unreliable, w *status.Writer) {
			for range 60 {
				for i := range 100 {
					w.Count(store.Key{Topic: fmt.Sprint(name, i)}, status.Counts{Ran: 1e6, Skipped: 1e6, Deferred: 1e6, Failed: 1e6, Prevented: 1e6}, 0)
				}
				if err := w.SendReport(t.Context(), status.ProcessState{Gauges: map[string]float64{"x": math.NaN()}}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Minute)
			}
			if c, _ := sum(t, s); c.Ran != 60*100*1e6 {
				t.Errorf("got %d runs, want all", c.Ran)
			}
		})
	}
}

func BenchmarkCount(b *testing.B) {
	w := status.NewWriter(nil, "billing", store.NewOwner())
	b.ReportAllocs()
	for b.Loop() {
		w.Count(store.Key{Topic: "orders"}, status.Counts{Ran: 1}, 0)
	}
}
