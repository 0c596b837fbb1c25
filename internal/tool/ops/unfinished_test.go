package ops_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/tracker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func (s *shop) wantSurvey(topic string, olderThan time.Duration, want string) ops.Survey {
	s.Helper()
	v, err := s.Survey(s.Context(), topic, olderThan)
	got := fmt.Sprintf("%d running, %d retrying, %d unseen", v.Running.Count, v.Retrying.Count, len(v.Unseen))
	if err != nil || got != want {
		s.Fatalf("got %s, %v, want %s", got, err, want)
	}
	return v
}

func TestTheAgeOfARetryingKeyCountsFromItsFirstFailure(t *testing.T) {
	inShop(t, func(s *shop) {
		for range 6 { // Each attempt is in a new process.
			o := dedup.Options{Logger: slog.New(slog.DiscardHandler)}
			g, _ := dedup.New(s.records, o)
			ctx, stop := context.WithCancel(s.Context())
			go tracker.New(dedup.ListenerGuard{Guard: g}, s.records, tracker.Options{Application: "billing", Guard: o}).Run(ctx)
			synctest.Wait()
			g.Deliver(ctx, dedup.Delivery{Key: key("1"), Message: 1}, func(context.Context) error { return errors.New("a\nb") })
			stop()
			time.Sleep(time.Minute)
		}
		s.use(s.failing("scan", errDown))
		v := s.wantSurvey("", 5*time.Minute, "0 running, 1 retrying, 0 unseen")
		s.use(s.records)
		entries := append(s.selected(ops.Selection{OlderThan: 5 * time.Minute}), v.Retrying.Oldest...)
		one, _ := s.Get(s.Context(), key("1"))
		found, _ := s.Find(s.Context(), "", "1")
		entries = append(append(entries, one), found...)
		for _, e := range entries {
			if len(entries) != 4 || e.Age != 6*time.Minute || e.Error != "error" || e.ErrorText != "a b" {
				s.Errorf("got %+v, want six minutes and the text of the error, from all four calls", entries)
			}
		}
		if len(v.RetryErrors) != 1 || v.RetryErrors[0].Error != "error: a b" || v.RetryErrors[0].Count != 1 {
			s.Errorf("got the errors %+v, want one with its text", v.RetryErrors)
		}
		s.wantSurvey("refunds", 0, "0 running, 0 retrying, 0 unseen")
		s.deliver("1", 1, nil)
		s.wantSurvey("", 0, "0 running, 0 retrying, 0 unseen")
	})
}

// A transaction has an attempt number although it leaves no record, and its retry can be many hours away.
func TestUnlistedTransactionsAreReportedUntilTheirEntriesWouldExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		f := dedup.Failure{
			Key: key("1"), AttemptRetention: 6 * time.Hour, Result: dedup.Result{Outcome: dedup.Deferred, Attempt: 1},
		}
		for f.Message = range uint64(status.MaxFailures + 1) {
			s.tracker.TrackFailure(t.Context(), f)
		}
		s.deliver("1", 1, nil) // The listed messages need not be saved if their key is done.
		s.tracker.Writer.Send(t.Context())
		for i, want := range []error{inspect.ErrIncomplete, inspect.ErrIncomplete, nil} {
			s.tracker.Writer.SendReport(t.Context(), status.ProcessState{})
			_, _, errSelect := s.Select(t.Context(), ops.Selection{})
			_, errAbsent := s.CheckAbsent(t.Context(), key("2"))
			if !errors.Is(errSelect, want) || !errors.Is(errAbsent, want) {
				t.Errorf("after %d hours: got %v and %v, want %v", 5*i, errSelect, errAbsent, want)
			}
			time.Sleep(5 * time.Hour)
		}
	})
}

func TestTheSurveyMentionsAMessageWithoutAKeyThatKeepsFailing(t *testing.T) {
	inShop(t, func(s *shop) {
		synctest.Wait()
		for _, unseen := range []string{"0", "1"} {
			d := dedup.Delivery{Key: key(""), Message: 1, Err: errBug}
			s.guard.Deliver(s.Context(), d, func(context.Context) error { return nil })
			time.Sleep(6 * time.Minute)
			s.wantSurvey("", 5*time.Minute, "0 running, 0 retrying, "+unseen+" unseen")
		}
		s.wantSurvey("refunds", 0, "0 running, 0 retrying, 0 unseen")
		time.Sleep(2 * time.Hour)
		s.wantSurvey("", 0, "0 running, 0 retrying, 0 unseen")
	})
}

func TestTheSurveySaysWhichRunsItCannotSee(t *testing.T) {
	newShop(t).wantSurvey("", 0, "0 running, 0 retrying, 1 unseen")
	inShop(t, func(s *shop) {
		for i := range 12 {
			go s.guard.Deliver(s.Context(), dedup.Delivery{Key: key(fmt.Sprint(i))}, func(ctx context.Context) error {
				<-ctx.Done()
				return ctx.Err()
			})
		}
		time.Sleep(2 * time.Minute)
		s.wantSurvey("", 0, "12 running, 0 retrying, 0 unseen")
		s.wantSurvey("", time.Minute, "10 running, 0 retrying, 1 unseen")
		s.wantSurvey("", time.Hour, "0 running, 0 retrying, 0 unseen")
	})
}

func TestTheSurveyFindsTheClaimOfAKilledConsumer(t *testing.T) {
	inShop(t, func(s *shop) {
		owner := store.NewOwner()
		contract.Single(s.records).Claim(s.Context(), store.Claim{
			Key: key("1"), Owner: owner, Lease: time.Minute, AttemptRetention: time.Hour,
		})
		state := status.ProcessState{Longest: map[string]time.Duration{key("1").String(): time.Second}}
		status.NewWriter(s.records, "billing", owner).SendReport(s.Context(), state)
		time.Sleep(30 * time.Second)
		s.wantSurvey("", 5*time.Minute, "1 running, 0 retrying, 0 unseen")
		time.Sleep(6 * time.Minute)
		s.wantSurvey("", 5*time.Minute, "0 running, 1 retrying, 0 unseen")
	})
}

func TestUnreportedDeadLettersAreListedFromTheQueue(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver("given-up-by-the-broker", 1, errBug)
		s.messages = append(s.messages, inspect.Message{Key: key("given-up-by-java"), Number: 2})
		for i := range s.messages {
			s.messages[i].Dead = true
		}
		deadLetters, err := s.DeadLetters(s.Context(), ops.Selection{})
		if groups := deadLetters.Groups(); err != nil || len(groups) != 2 || groups[0].Error != "bug" || groups[1].Error != "unknown" {
			s.Errorf("got %+v, %v, want both, and the error of the one that has failed here", groups, err)
		}
	})
}

func TestAListWithDeadLettersAgreesWithTheSurvey(t *testing.T) {
	inShop(t, func(s *shop) {
		s.deliver("given-up-by-the-broker", 1, errBug)
		s.messages[0].Dead = true
		s.deliver("failing", 2, errBug)
		inTransaction := status.ProcessState{Longest: map[string]time.Duration{key("in-a-transaction").String(): time.Second}}
		if err := status.NewWriter(s.records, "billing", store.NewOwner()).SendReport(s.Context(), inTransaction); err != nil {
			s.Fatal(err)
		}
		s.wantSurvey("", 0, "1 running, 1 retrying, 0 unseen")
		for state, want := range map[ops.Status]string{
			ops.Dead: "given-up-by-the-broker", ops.Retrying: "failing", ops.Running: "in-a-transaction",
		} {
			selection := ops.Selection{Status: state}
			deadLetters, errDeadLetters := s.DeadLetters(s.Context(), selection)
			var got string
			for e, err := range s.ListWith(s.Context(), selection, deadLetters) {
				errDeadLetters = errors.Join(errDeadLetters, err)
				got += e.Key.ID
			}
			if got != want || errDeadLetters != nil {
				s.Errorf("%s: got %q, %v, want %q", state, got, errDeadLetters, want)
			}
		}
	})
}
