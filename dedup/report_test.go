package dedup_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

func returning(err error) func(context.Context) error {
	return func(context.Context) error { return err }
}

func TestOperatorsSeeTheCountsAndTheLastErrorOfAKey(t *testing.T) {
	p := dedup.Policy{Retention: 2 * time.Hour, AttemptRetention: 5 * time.Hour, MaxAttempts: 2}
	first := payment("10", p)
	changed := payment("99", p)
	bug := dedup.WithClass("bug", errBoom)
	for name, c := range map[string]struct {
		deliver  func(*testing.T, *fixture)
		counts   status.Counts
		metadata string
	}{
		"a run and its duplicates": {func(t *testing.T, b *fixture) {
			for range 3 {
				b.Deliver(t.Context(), first, succeed)
			}
		}, status.Counts{Ran: 1, Skipped: 2, Prevented: 2}, ""},
		"a duplicate in shadow mode": {func(t *testing.T, b *fixture) {
			for range 2 {
				b.Do(t.Context(), first.Key, dedup.Policy{Mode: dedup.Shadow}, succeed)
			}
		}, status.Counts{Ran: 2, Prevented: 1, Shadow: 2}, ""},
		"a dead letter is redelivered": {func(t *testing.T, b *fixture) {
			for range 2 {
				b.Deliver(t.Context(), first, returning(dedup.Permanent(bug)))
			}
		}, status.Counts{Dead: 2}, "error=bug\nboom"},
		"a handler does not start": {func(t *testing.T, b *fixture) {
			b.Deliver(t.Context(), first, returning(dedup.NotStarted(bug)))
		}, status.Counts{Deferred: 1}, "error=bug\nboom"},
		"a conflict with a done key": {func(t *testing.T, b *fixture) {
			b.Deliver(t.Context(), first, succeed)
			b.Deliver(t.Context(), changed, succeed)
		}, status.Counts{Ran: 1, Dead: 1}, "error=conflict"},
		"a conflict with saved steps": {func(t *testing.T, b *fixture) {
			b.Deliver(t.Context(), first, func(ctx context.Context) error {
				return dedup.WithClass("bug", saveAStepAndFail(ctx))
			})
			if r := b.Deliver(t.Context(), changed, succeed); r.Attempt != 2 {
				t.Errorf("got attempt %d, want 2", r.Attempt)
			}
		}, status.Counts{Failed: 1, Dead: 1}, "error=bug\nboom"},
		"duplicates in a batch leave the error alone": {func(t *testing.T, b *fixture) {
			b.Deliver(t.Context(), first, returning(bug))
			b.Report(t.Context(), first, dedup.Result{Outcome: dedup.Failed, Err: errBoom})
			b.Report(t.Context(), changed, dedup.Result{Outcome: dedup.Deferred, Conflict: true})
		}, status.Counts{Failed: 2, Deferred: 1}, "error=bug\nboom"},
		"too many crashes": {func(t *testing.T, b *fixture) {
			for range 4 {
				abandon(t, b.store, []dedup.Delivery{first}, true)
			}
			b.Deliver(t.Context(), first, succeed)
		}, status.Counts{Dead: 1}, "dead=crashed too often"},
	} {
		inBubble(t, name, func(t *testing.T) {
			b := newFixture(t, nil)
			ctx, stop := context.WithCancel(t.Context())
			go track(b.Guard, b.store).Run(ctx)
			synctest.Wait()
			c.deliver(t, b)
			time.Sleep(2 * time.Second)
			stop()
			got := must(status.ReadReports(t.Context(), b.store, "", time.Time{}))[0].Topics[first.Key.Topic]
			if duplicates := b.Stats().Duplicates; got != c.counts || duplicates != c.counts.Prevented {
				t.Errorf("got %+v and %d duplicates, want %+v", got, duplicates, c.counts)
			}
			for _, want := range []string{c.metadata, ""} { // before and after the end of the retention
				time.Sleep(p.Retention - time.Minute)
				got := ""
				for _, m := range must(b.store.GetMetadata(t.Context(), []string{status.KeyGroup(first.Key)})) {
					got += m.Name + "=" + m.Text
				}
				if got != want {
					t.Errorf("got the metadata %q, want %q", got, want)
				}
			}
		})
	}
}

// headers are the properties of a message.
type headers map[string]string

func (h headers) GetProperty(name string) string { return h[name] }

// spans is an observer that notes each call with the span of its context.
type spans struct {
	derive func(ctx context.Context, span string) context.Context
	calls  []string
}

func (s *spans) note(ctx context.Context, call ...any) {
	s.calls = append(s.calls, fmt.Sprintf("%v in %v", call, ctx.Value(spanKey{})))
}

func (s *spans) Observe(ctx context.Context, e dedup.Event) {
	s.note(ctx, e.Outcome, e.Property("trace"))
}

func (s *spans) ObserveRun(ctx context.Context, e dedup.Event) context.Context {
	s.note(ctx, "run", e.Key.ID, e.Redelivered, e.Fallback, e.Property("trace"))
	return s.derive(ctx, "run")
}

func (s *spans) ObserveStep(ctx context.Context, name string) (context.Context, func(bool, error)) {
	return s.derive(ctx, name), func(ran bool, err error) {
		s.note(ctx, "end", ran, err)
		panic("the end of a span must not affect its step")
	}
}

func TestHandlersAndStepsRunInTheSpansOfTheObserver(t *testing.T) {
	withSpan := func(ctx context.Context, span string) context.Context { return context.WithValue(ctx, spanKey{}, span) }
	const starts = "[run 1 true true T] in top"
	for name, c := range map[string]struct {
		derive func(context.Context, string) context.Context
		want   []string
	}{
		"it derives contexts": {
			withSpan, []string{starts, "[step] in charge", "[end true boom] in run", "[failed T] in run"},
		},
		"it returns nil": {
			func(context.Context, string) context.Context { return nil },
			[]string{starts, "[step] in top", "[end true boom] in top", "[failed T] in top"},
		},
		"it panics": {
			func(context.Context, string) context.Context { panic("out") },
			[]string{starts, "[step] in top", "[failed T] in top"},
		},
	} {
		s := &spans{derive: c.derive}
		var out strings.Builder
		both := dedup.Observers(dedup.ObserverFunc(func(context.Context, dedup.Event) {}), s)
		g := guardWith(t, dedup.Options{Observer: both, Logger: slog.New(slog.NewTextHandler(&out, nil))})
		d := dedup.Delivery{Key: key("1"), Redelivered: true, Fallback: true, Properties: headers{"trace": "T"}}
		r := g.Deliver(withSpan(t.Context(), "top"), d, func(ctx context.Context) error {
			_, err := dedup.Step(ctx, "charge", func(ctx context.Context) (int, error) {
				s.note(ctx, "step")
				return 0, errBoom
			})
			return err
		})
		want(t, r, dedup.Failed, errBoom)
		if !slices.Equal(s.calls, c.want) {
			t.Errorf("%s: got %q, want %q", name, s.calls, c.want)
		}
		if !strings.Contains(out.String(), `level=ERROR msg="dedup: observer panicked" panic=`) {
			t.Errorf("%s: got the log %q, want the panic as an error", name, &out)
		}
	}
}

func TestOnlyADeferredAttemptIsReportedAsNotStarted(t *testing.T) {
	joined := errors.Join(dedup.NotStarted(errBoom), dedup.ErrDraining)
	b := newFixture(t, nil)
	for r, want := range map[dedup.Result]bool{
		{Outcome: dedup.Deferred, Attempt: 1, Err: joined}:  true,
		{Outcome: dedup.Deferred, Attempt: 1, Err: errBoom}: false,
		{Outcome: dedup.Deferred, Err: joined}:              false,
		{Outcome: dedup.Failed, Attempt: 1, Err: joined}:    false,
	} {
		if got := dedup.IsNotStarted(b.Report(t.Context(), dedup.Delivery{Key: key("1")}, r).Err); got != want {
			t.Errorf("%+v: got %t, want %t", r, got, want)
		}
	}
}

func TestADeadLetterAsksForNoDelay(t *testing.T) {
	handler := returning(dedup.RetryAfter(dedup.ErrDeadLettered, time.Minute))
	if r := newFixture(t, nil).Deliver(t.Context(), dedup.Delivery{Key: key("1")}, handler); r.RetryAfter != 0 {
		t.Errorf("got %+v, want no delay", r)
	}
}
