package status_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// choosy is a store that rejects calls that would save an entry in certain groups. Its Store can be replaced.
type choosy struct {
	store.Store
	rejects func(group string) bool // nil rejects nothing
}

func (s *choosy) PutMetadata(ctx context.Context, entries []store.Metadata) error {
	if s.rejects != nil && slices.ContainsFunc(entries, func(e store.Metadata) bool { return s.rejects(e.Group) }) {
		return errors.New("refused")
	}
	return s.Store.PutMetadata(ctx, entries)
}

func newWriter() (*choosy, *status.Writer) {
	s := &choosy{Store: newStore()}
	return s, status.NewWriter(s, "billing", store.NewOwner())
}

func everything(string) bool { return true }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestADeadLetterIsFoundAmongAllApplicationsWithoutAReport(t *testing.T) {
	s, w := newWriter()
	w.SaveDead(t.Context(), message(1))
	if got := must(status.ReadInventory(t.Context(), s, "")); len(got.Entries) != 1 {
		t.Errorf("got %+v, want the dead letter", got)
	}
}

func TestDeadLetterIsSavedImmediatelyAndNeverEvicted(t *testing.T) {
	s, w := newWriter()
	fill := func(from int) {
		for n := range 2 * status.MaxFailures {
			k := message(from + n).Key
			w.Count(k, status.Counts{Failed: 1}, time.Hour)
			w.AddMetadata(k, status.MetaError, "timeout", time.Hour)
		}
	}
	s.rejects = func(group string) bool { return !strings.HasPrefix(group, "inventory") && group != "applications" }
	fill(0)
	w.SendReport(t.Context(), status.ProcessState{})
	w.SaveDead(t.Context(), message(1))
	wantList(t, s, "map[open:1] 0 0")

	s.rejects = everything
	if w.SaveDead(t.Context(), message(2)) == nil {
		t.Error("got no error from a store that is down")
	}
	fill(1e6)
	s.rejects = nil
	w.Send(t.Context())
	wantList(t, s, "map[open:2] 0 0")
	if got := must(s.GetMetadata(t.Context(), []string{status.KeyGroup(message(1e6).Key)})); len(got) > 0 {
		t.Errorf("got %v, want a full queue to drop the errors of further keys", got)
	}
}

func TestAnOutcomeIsSavedOnlyAfterItsMessageHasLeftTheList(t *testing.T) {
	s, w := newWriter()
	handled := []status.Request{{Name: "m1", Outcome: status.OutcomeDead}}
	want := func(listed, outcomes int) {
		t.Helper()
		w.Send(t.Context())
		reports := must(status.ReadBlocked(t.Context(), s, "billing"))
		requests := must(status.ReadRequests(t.Context(), s, "billing"))
		if len(reports) != 1 || len(reports[0].Messages) != listed || len(requests) != outcomes {
			t.Errorf("got %+v and %+v, want %d messages and %d outcomes", reports, requests, listed, outcomes)
		}
	}
	w.SetBlocked([]status.BlockedMessage{{Name: "m1"}}, 0, nil)
	want(1, 0)
	s.rejects = func(group string) bool { return strings.HasPrefix(group, "blocked queues ") }
	for range 2 {
		w.SetBlocked(nil, 0, handled)
		want(1, 0)
	}
	s.rejects = nil
	w.SetBlocked(nil, 0, nil) // The request is no longer open, so its old outcome must not be saved.
	want(0, 0)
	w.SetBlocked(nil, 0, handled)
	want(0, 1)
}

func settingsWith(key string) status.Settings {
	return status.Settings{
		Group: "billing", Application: "billing", Values: status.Values{}, Topics: map[string]status.Values{"orders": {"key": key}},
	}
}

// versions returns the key and the number of processes of each version, and the number of processes without one.
func versions(t *testing.T, s store.Store) (text string) {
	for _, g := range must(status.ReadGroups(t.Context(), s, status.GroupName{}, "")) {
		for _, v := range g.Versions {
			text += fmt.Sprintf("%s×%d ", v.Topic("orders")["key"], len(v.Processes))
		}
		text += fmt.Sprint("unsaved ", len(g.Unsaved))
	}
	return text
}

func TestTheVersionsOfAGroupFollowItsProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		report := func(w *status.Writer, ended bool) {
			time.Sleep(time.Second)
			w.SendReport(t.Context(), status.ProcessState{Ended: ended})
		}
		start := func(key string) *status.Writer {
			w := status.NewWriter(s, "billing", store.NewOwner())
			w.SetSettings(settingsWith(key), time.Hour)
			report(w, false)
			return w
		}
		want := func(when string, either ...string) {
			t.Helper()
			if got := versions(t, s); !slices.Contains(either, got) {
				t.Errorf("%s: got %q, want one of %q", when, got, either)
			}
		}
		want("before any consumer", "")
		first := start("old")
		second := start("old")
		want("with equal settings", "old×2 unsaved 0")
		report(first, true)
		deployed := start("new")
		want("in a rolling deploy", "old×1 new×1 unsaved 0", "new×1 old×1 unsaved 0")
		report(deployed, true)
		want("after a rollback", "old×1 unsaved 0")
		report(second, true)
		want("after the last has stopped", "old×0 unsaved 0")

		broken := status.NewWriter(s, "billing", store.NewOwner())
		broken.SetSettings(settingsWith("broken"), time.Hour)
		time.Sleep(time.Second)
		broken.SendReport(t.Context(), status.ProcessState{Starting: true})
		want("while another tries to start", "old×0 unsaved 0")
		time.Sleep(2 * status.MaxReportAge)
		want("when the reports have expired", "old×0 unsaved 0")
	})
}

func TestAProcessWhoseSettingsHaveChangedStaysEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		run := func(keys ...string) {
			w := status.NewWriter(s, "billing", store.NewOwner())
			for _, key := range keys {
				w.SetSettings(settingsWith(key), time.Hour)
				w.SendReport(t.Context(), status.ProcessState{})
				time.Sleep(time.Second)
			}
			w.SendReport(t.Context(), status.ProcessState{Ended: true})
		}
		run("old", "new")
		run("new")
		time.Sleep(2 * time.Hour)
		processes := must(status.ReadProcesses(t.Context(), s, "billing"))
		if len(processes) == 0 {
			t.Fatal("got no process")
		}
		for _, p := range processes {
			if !p.Ended {
				t.Errorf("got %+v, want a process that has ended", p)
			}
		}
	})
}

func TestReportIsSavedOnlyAfterItsSettings(t *testing.T) {
	s, w := newWriter()
	s.rejects = func(group string) bool { return strings.HasPrefix(group, "settings of ") }
	w.SetSettings(settingsWith("old"), time.Hour)
	tooLong := status.ProcessState{Gauges: map[string]float64{strings.Repeat("x", 20_000): 1}}
	w.SendReport(t.Context(), tooLong)
	if got := must(status.ReadProcesses(t.Context(), s, "billing")); len(got) > 0 {
		t.Errorf("got %+v, want no process", got)
	}
	s.rejects = nil
	w.Send(t.Context())
	if got := versions(t, s); got != "old×1 unsaved 0" {
		t.Errorf("got %q, want the settings with their process", got)
	}
}
