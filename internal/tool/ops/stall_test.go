package ops_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// backlogShop is a shop with a consumer that reports, and a broker whose offsets move only if the test moves them.
type backlogShop struct {
	*shop
	broker fakebroker.Broker
}

func (s *backlogShop) send(topic string, n int) []inspect.Message {
	for range n {
		number := len(s.broker.Messages) + 1
		k := store.Key{Application: "billing", Topic: topic, ID: fmt.Sprint(number)}
		s.broker.Messages = append(s.broker.Messages, inspect.Message{Key: k, Number: uint64(number), Stored: time.Now()})
	}
	return s.broker.Messages[len(s.broker.Messages)-n:]
}

// run delivers the messages one after another in the background. Each takes d, and then returns err.
func (s *backlogShop) run(messages []inspect.Message, d time.Duration, err error) {
	handler := func(ctx context.Context) error {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return err
	}
	go func() {
		for _, m := range messages {
			s.guard.Deliver(s.Context(), dedup.Delivery{Key: m.Key, Message: m.Number}, handler)
		}
	}()
}

// timeOut has each message fail again and again after 50 seconds.
func (s *backlogShop) timeOut(messages []inspect.Message) {
	for _, m := range messages {
		s.run([]inspect.Message{m, m, m, m}, 50*time.Second, errDown)
	}
}

// finishedElsewhere returns orders that are not in the broker's queue, like those of another queue of the topic.
func (s *backlogShop) finishedElsewhere() []inspect.Message {
	before := len(s.broker.Messages)
	messages := s.send("orders", 40)
	s.broker.Messages = s.broker.Messages[:before:before]
	return messages
}

func inBacklogShop(t *testing.T, name string, test func(*backlogShop)) {
	t.Run(name, func(t *testing.T) {
		inShop(t, func(plain *shop) {
			s := &backlogShop{shop: plain}
			s.useBroker(&s.broker, "orders", "refunds")
			test(s)
		})
	})
}

// lagLater returns the lag after three minutes.
func (s *backlogShop) lagLater() ([]ops.Lag, error) {
	time.Sleep(3 * time.Minute)
	return s.Lag(s.Context(), settings.StalledAfter)
}

func TestABacklogThatDoesNotMoveIsStalled(t *testing.T) {
	for name, c := range map[string]struct {
		stage func(*backlogShop)
		want  *catalog.Code
	}{
		"nothing starts": {func(s *backlogShop) { s.send("orders", 40) }, catalog.StalledUnknown},
		"a fresh backlog": {func(s *backlogShop) {
			for i := range s.send("orders", 40) {
				s.broker.Messages[i].Stored = time.Now().Add(2 * time.Minute)
			}
		}, nil},
		"old messages, and the first has just started": {func(s *backlogShop) {
			messages := s.send("orders", 40)
			time.AfterFunc(170*time.Second, func() { s.run(messages, time.Minute, nil) })
		}, nil},
		"the only handler hangs": {func(s *backlogShop) { s.run(s.send("orders", 40), time.Hour, nil) }, catalog.StalledHandlers},
		"one long run":           {func(s *backlogShop) { s.run(s.send("orders", 1), time.Hour, nil) }, nil},
		"all handlers hang, and the offset has passed their messages": {func(s *backlogShop) {
			s.run(s.send("orders", 1), time.Hour, nil)
			s.run(s.send("orders", 1), time.Hour, nil)
			s.broker.Committed = map[string]int64{"orders": 2}
		}, catalog.StalledHandlers},
		"all handlers run into lock timeouts": {func(s *backlogShop) {
			s.timeOut(s.send("orders", 40)[:2])
		}, catalog.StalledHandlers},
		"two orders keep timing out, and nothing waits": {func(s *backlogShop) { s.timeOut(s.send("orders", 2)) }, nil},
		"nothing starts in a queue with unreadable keys, while another one keeps up": {func(s *backlogShop) {
			for i := range s.send("orders", 40) {
				s.broker.Messages[i].Err = status.ErrNotListed
			}
			s.run(s.finishedElsewhere(), 10*time.Second, nil)
		}, catalog.StalledUnknown},
		"slow handlers": {func(s *backlogShop) { s.run(s.send("orders", 40), 50*time.Second, nil) }, nil},
		"one message fails, and the later ones are done": {func(s *backlogShop) {
			s.run(s.send("orders", 1), 0, errDown)
			s.run(s.send("orders", 100), 0, nil)
		}, nil},
		"one message fails, and a long backlog behind it moves": {func(s *backlogShop) {
			s.run(s.send("orders", 1), 0, errDown)
			s.run(s.send("orders", 1000), time.Second, nil)
		}, nil},
		"one message fails, and the consumer stops far behind it": {func(s *backlogShop) {
			s.run(s.send("orders", 1), 0, errDown)
			s.run(s.send("orders", 100)[:50], 0, nil)
		}, catalog.StalledBehind},
		"all messages wait for their retries": {func(s *backlogShop) { s.run(s.send("orders", 40), 0, errDown) }, nil},
		"other tags": {func(s *backlogShop) {
			s.send("orders", 40)
			paid := status.AuditSettings{Tags: []string{"paid"}}
			s.check(status.SaveHistory(s.Context(), s.records, "billing", map[string]status.AuditSettings{"orders": paid}))
		}, nil},
		"a queue hangs while another one moves": {func(s *backlogShop) {
			s.run(s.send("orders", 40), time.Hour, nil)
			s.run(s.send("refunds", 40), 20*time.Second, nil)
		}, catalog.StalledHandlers},
	} {
		inBacklogShop(t, name, func(s *backlogShop) {
			c.stage(s)
			if lags, err := s.lagLater(); err != nil || lags[0].Stalled != c.want || lags[1].Stalled != nil {
				s.Errorf("got %+v, %v; want the cause %q in the first topic only", lags, err, c.want)
			}
		})
	}
}

func TestBacklogIsReportedAsMovingOnlyIfObserved(t *testing.T) {
	inBacklogShop(t, "it may wait for its turn", func(s *backlogShop) {
		s.send("orders", 40)
		s.run(s.send("refunds", 40), 20*time.Second, nil)
		lags, err := s.lagLater()
		if lags[0].Stalled != nil || lags[0].Slow || !strings.Contains(fmt.Sprint(err), "queue 0 of orders") {
			s.Errorf("got %+v, %v; want only an error that names the queue", lags, err)
		}
	})
}

func TestRetriesThatNoConsumerStartsAreStalled(t *testing.T) {
	inBacklogShop(t, "RocketMQ", func(s *backlogShop) {
		failed := s.send("orders", 3)
		s.run(slices.Clone(failed), 0, errDown)
		for i := range failed {
			failed[i].Topic = inspect.RetryTopic
		}
		if lags, err := s.lagLater(); err != nil || lags[2].Stalled != catalog.StalledUnknown {
			s.Errorf("got %+v, %v; want that the retry topic is stalled", lags, err)
		}
	})
}

func TestHandlersThatAllHangAreFoundWithoutABroker(t *testing.T) {
	for runs, want := range map[int]int{1: 0, 2: 1} {
		inBacklogShop(t, fmt.Sprint(runs), func(s *backlogShop) {
			s.useBroker(nil)
			for range runs {
				s.run(s.send("orders", 1), time.Hour, nil)
			}
			if lags, err := s.lagLater(); err != nil || len(lags) != want {
				s.Errorf("got %+v, %v; want %d stalled topics", lags, err, want)
			}
		})
	}
}

func TestConsumersThatHaveStoppedReportingAreFound(t *testing.T) {
	running := []consumer{{}}
	ended := []consumer{{ended: true}}
	otherGroup := []consumer{{group: "refunds"}}
	for name, c := range map[string]struct {
		before, now []consumer // who has reported two minutes ago, and who does so now
		members     int        // 0 means no broker
		want        int
	}{
		"all are cut off":                             {running, nil, 1, 1},
		"all are cut off, without a broker":           {running, nil, 0, 1},
		"one of two is cut off":                       {running, running, 2, 1},
		"one is cut off, and the other ends":          {running, ended, 1, 1},
		"one is killed and replaced":                  {running, running, 1, 0},
		"one is replaced, without a broker":           {running, running, 0, 0},
		"another group of the application reports":    {running, otherGroup, 1, 1},
		"another group of the application is cut off": {otherGroup, nil, 0, 0},
		"a shutdown":                           {ended, nil, 0, 0},
		"a deploy adds the library to a group": {nil, running, 3, 0},
	} {
		inQuietShop(t, name, func(s *shop) {
			o := ops.Options{Application: "billing", Group: "billing"}
			if c.members > 0 {
				o.Broker = &fakebroker.Broker{Consumers: c.members}
			}
			s.Admin, _ = ops.New(s.records, o) // The store is valid.
			s.publish(c.before...)
			time.Sleep(settings.StalledAfter)
			s.publish(c.now...)
			if got, err := s.Silent(s.Context(), settings.StalledAfter); err != nil || len(got) != c.want {
				s.Errorf("got %q, %v; want %d", got, err, c.want)
			}
		})
	}
}

func TestSilentConsumersStallOnlyAnUnchangedBacklog(t *testing.T) {
	for name, c := range map[string]struct {
		broker laggingBroker
		want   *catalog.Code
	}{
		"nothing waits":         {laggingBroker{}, nil},
		"the offset moves":      {laggingBroker{queue: inspect.Queue{End: 50}, step: 1}, nil},
		"the offset is stalled": {laggingBroker{queue: inspect.Queue{End: 50}}, catalog.StalledSilent},
		"over gRPC":             {laggingBroker{queue: inspect.Queue{CommitsOnReceipt: true}, errGroup: errDown}, nil},
	} {
		inQuietShop(t, name, func(s *shop) {
			s.useBroker(&c.broker, "orders")
			s.publish(consumer{})
			time.Sleep(settings.StalledAfter)
			if lags, err := s.Lag(s.Context(), settings.StalledAfter); err != nil || lags[0].Stalled != c.want {
				s.Errorf("got %+v, %v; want the cause %q", lags, err, c.want)
			}
			if s.IsStopped(s.Context()) {
				s.Error("the group is called stopped")
			}
		})
	}
}
