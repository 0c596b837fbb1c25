package console_test

import (
	"context"
	"errors"
	"fmt"
	"html"
	"log"
	"log/slog"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// doneOrder is a site with the done order A1. Its record has the same owner after every run, as a compact record has
// none.
type doneOrder struct {
	*site
	fakebroker.Broker
	runs atomic.Int64
}

const replayA1 = "action=replay&key=billing:orders::A1"

func newDoneOrder(t *testing.T) *doneOrder {
	o := &doneOrder{}
	owner := store.NewOwner()
	run := func(ctx context.Context) error {
		o.runs.Add(1)
		return contract.Single(o.site).CompleteWith(ctx, order("A1"), owner, 100*time.Hour, 0)
	}
	o.Messages = []inspect.Message{{Key: order("A1"), Number: 1, ID: "m1", Send: run}}
	o.site = newEmptySite(ops.Options{Broker: &o.Broker, ChangeLog: slog.New(slog.DiscardHandler)})
	if err := run(t.Context()); err != nil {
		t.Fatal(err)
	}
	return o
}

// submit sends a confirmation form, and wants a text on the result page and a total number of runs.
func (o *doneOrder) submit(t *testing.T, form, want string, wantRuns int64) {
	t.Helper()
	_, page := o.ask(t.Context(), "POST", "/change", form)
	if !strings.Contains(page, want) || o.runs.Load() != wantRuns {
		t.Errorf("got %d runs, want %d and %q in\n%s", o.runs.Load(), wantRuns, want, page)
	}
}

func TestAForgottenFormDoesNotForceADoneOrderAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newDoneOrder(t)
		for _, runs := range []int64{2, 3} {
			form := o.confirmation(t, "/change", replayA1) + "&force=1"
			o.submit(t, form, "1 of 1 done", runs)
			time.Sleep(25 * time.Hour) // The page forgets the change, as in a restart.
			o.submit(t, form, "cannot tell", runs)
		}
	})
}

func TestAVisitorCanGoBackAndChooseForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newDoneOrder(t)
		form := o.confirmation(t, "/change", replayA1)
		o.submit(t, form, "not sent, because the key is already done", 1)
		o.submit(t, form+"&force=1", "1 of 1 done", 2)
		o.submit(t, strings.Replace(form, "checked", "edited", 1)+"&force=1", "1 of 1 done", 2)
	})
}

func TestAFormDoesNotForceADoneOrderAgainAfterItsSendHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newDoneOrder(t)
		send := o.Messages[0].Send
		o.Messages[0].Send = func(ctx context.Context) error {
			return errors.Join(send(ctx), errors.New("the response was lost"))
		}
		form := o.confirmation(t, "/change", replayA1) + "&force=1"
		o.submit(t, form, "0 of 1 done", 2)
		o.submit(t, form, "0 of 1 done", 2)
	})
}

// panickingBroker panics when it is read.
type panickingBroker struct{ fakebroker.Broker }

func (*panickingBroker) Queues(context.Context, string) ([]inspect.Queue, error) {
	panic("cannot reach https://user:secret@broker")
}

func TestAPanicInAChangeDoesNotEndTheProcess(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	synctest.Test(t, func(t *testing.T) {
		s := newEmptySite(ops.Options{Broker: &panickingBroker{}})
		s.add(t, store.StatusDead, order("A1"))
		_, page := s.ask(t.Context(), "POST", "/change", s.confirmation(t, "/change", replayA1))
		if !strings.Contains(page, "internal error") || strings.Contains(page, "secret") {
			t.Errorf("got\n%s\nwant an internal error without the value of the panic", page)
		}
	})
	if text := logged.String(); !strings.Contains(text, "cannot reach") || strings.Contains(text, "secret") {
		t.Errorf("got the log\n%s\nwant the panic without its password", text)
	}
}

func TestALongSelectionThatIsReviewedAgainHasPages(t *testing.T) {
	s := newEmptySite(ops.Options{})
	var deadLetters []status.Failure
	for i := range 201 {
		deadLetters = append(deadLetters, status.Failure{Key: order(fmt.Sprint("A", i)), Number: uint64(i + 1)})
	}
	if err := status.SaveDeadLetters(t.Context(), s, deadLetters...); err != nil {
		t.Fatal(err)
	}
	_, page := s.ask(t.Context(), "POST", "/confirm", "action=dismiss&message=all")
	next := regexp.MustCompile(`rel="next" href="\?([^"]*)"`).FindStringSubmatch(page)[1]
	code, page := s.ask(t.Context(), "GET", "/confirm", html.UnescapeString(next))
	if !strings.Contains(page, "201 to 201") {
		t.Errorf("got %d, want the last row in\n%s", code, page)
	}
}

// stalledBroker does not respond until its channel is closed.
type stalledBroker struct {
	fakebroker.Broker
	resumed chan struct{}
}

func (b *stalledBroker) Queues(ctx context.Context, topic string) ([]inspect.Queue, error) {
	<-b.resumed
	return b.Broker.Queues(ctx, topic)
}

func TestTheWaitForDeadLettersDoesNotExtendTheCachingOfKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := &stalledBroker{resumed: make(chan struct{})}
		s := newEmptySite(ops.Options{Broker: broker})
		if _, page := s.ask(t.Context(), "GET", "/keys", ""); !strings.Contains(page, "still being read") {
			t.Errorf("want a notice in\n%s", page)
		}
		close(broker.resumed)
		s.add(t, store.StatusDone, order("A1"))
		time.Sleep(2 * time.Second)
		_, page := s.ask(t.Context(), "GET", "/keys", "")
		if strings.Contains(page, "still being read") || !strings.Contains(page, "A1") {
			t.Errorf("want the new key and no notice in\n%s", page)
		}
	})
}
