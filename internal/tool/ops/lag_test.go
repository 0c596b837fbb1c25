package ops_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/doctor"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
)

// laggingBroker has one queue of orders, whose offsets from 10 on hold messages that are an hour old.
type laggingBroker struct {
	fakebroker.Broker
	queue               inspect.Queue
	errQueues, errGroup error
	noToolsGroup        bool
	step                int64 // how far the offset moves after each call of Queues
}

func (b *laggingBroker) Queues(_ context.Context, topic string) ([]inspect.Queue, error) {
	if topic != "orders" {
		return nil, nil
	}
	defer func() { b.queue.Committed += b.step }()
	return []inspect.Queue{b.queue}, b.errQueues
}

func (b *laggingBroker) Read(_ context.Context, ranges []inspect.Range, visit func(inspect.Message) bool) error {
	if b.noToolsGroup && ranges[0].Optional {
		return inspect.ErrIncomplete
	}
	if first := max(ranges[0].From, 10); first < ranges[0].To {
		visit(inspect.Message{Offset: first, Stored: time.Now().Add(-time.Hour)})
	}
	return nil
}

func (b *laggingBroker) CheckGroup(context.Context, string, bool) error { return b.errGroup }

func TestLagReportsWaitingAndUnknownMessages(t *testing.T) {
	forty := inspect.Queue{Committed: 10, End: 50}
	for name, c := range map[string]struct {
		broker laggingBroker
		want   string
	}{
		"no consumer": {laggingBroker{queue: forty, errGroup: errDown, noToolsGroup: true}, "problem 40 " +
			"waiting in orders, the oldest for 1h0m0s;<nil>"},
		"a stalled offset": {laggingBroker{queue: forty}, "problem 40 "},
		"a slow consumer":  {laggingBroker{queue: forty, step: 1}, "warning 40 "},
		"a pull consumer":  {laggingBroker{queue: forty, errGroup: errors.ErrUnsupported, step: 1}, "warning 40 "},
		"reading could undo a reset": {laggingBroker{queue: forty, noToolsGroup: true, step: 1}, "ok 40 " +
			"waiting in orders, of unknown age (see docs/dedupctl.md#accounts-and-permissions);<nil>"},
		"stalled and unreadable": {laggingBroker{queue: forty, noToolsGroup: true}, "ok 40 waiting in " +
			"orders, of unknown age (see docs/dedupctl.md#accounts-and-permissions);cannot determine"},
		"retries that are not due": {laggingBroker{queue: inspect.Queue{End: 50, Delayed: true}}, "ok 40 "},
		"only transaction markers": {laggingBroker{queue: inspect.Queue{End: 10}, errGroup: errDown}, "ok no messages " +
			"are waiting in orders;<nil>"},
		"messages after markers": {laggingBroker{queue: inspect.Queue{End: 50}, step: 1}, "warning 40 "},
		"no offset":              {laggingBroker{queue: inspect.Queue{Committed: -1, Oldest: 20, End: 50}, step: 1}, "warning 30 waiting in orders, the oldest for 1h0m1s, counting whole"},
		"an unreadable offset": {laggingBroker{queue: inspect.Queue{CommittedErr: errDown}}, "cannot read the " +
			"group's offsets"},
		"an offset past the end": {laggingBroker{queue: inspect.Queue{Committed: 1}}, inspect.ErrIncomplete.Error()},
		"a master is down":       {laggingBroker{errQueues: inspect.ErrIncomplete}, inspect.ErrIncomplete.Error()},
	} {
		inQuietShop(t, name, func(s *shop) {
			s.useBroker(&c.broker, "orders")
			lags, err := s.Lag(s.Context(), time.Minute)
			got := ""
			for _, l := range lags {
				got += doctor.Lag(l).Level + " " + doctor.Lag(l).What + ";"
			}
			if got += fmt.Sprint(err); !strings.HasPrefix(got, c.want) {
				s.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestAGroupThatIsStoppedNeedsNoReports(t *testing.T) {
	for name, c := range map[string]struct {
		broker laggingBroker
		unseen int
	}{
		"it is stopped":        {laggingBroker{errGroup: errDown}, 0},
		"it has a member":      {laggingBroker{}, 1},
		"the broker is silent": {laggingBroker{errGroup: errDown, errQueues: inspect.ErrIncomplete}, 1},
	} {
		inQuietShop(t, name, func(s *shop) {
			s.useBroker(&c.broker, "orders")
			time.Sleep(72 * time.Hour) // Every report has expired by then.
			if got, err := s.Survey(s.Context(), "", 0); err != nil || len(got.Unseen) != c.unseen {
				s.Errorf("got %q, %v, want %d reasons", got.Unseen, err, c.unseen)
			}
		})
	}
}
