package listener

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
)

// ids returns n names with the same prefix.
func ids(name string, n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprintf("%s-%d", name, i))
	}
	return all
}

func TestBrokerAKeySentAgainRunsOnce(t *testing.T) {
	onBestBroker(t, func(t *testing.T, on brokerKind) {
		s := newEnv(t, on, 4)
		s.join(listener.Options{}, succeed)
		s.join(listener.Options{}, succeed)
		keys := ids("order", 20)
		for range 3 {
			s.send(keys...)
		}
		wait.Until(t, "every copy is acknowledged", func() bool { return s.count(acknowledged) >= 60 })
		s.wantRuns(t, 1, keys...)
		if ran := s.count(outcome(dedup.Ran)); ran != 20 {
			t.Errorf("events: got %d messages that ran, want 20", ran)
		}
	})
}

func TestBrokerAnInFlightDuplicateWaitsInTheRetryTopicAndIsSkipped(t *testing.T) {
	tier.Require(t, tier.Full)
	onRmqtest(t, func(t *testing.T, on brokerKind) {
		s := newEnv(t, on, 1)
		done := make(chan struct{})
		s.join(listener.Options{Policy: dedup.Policy{Lease: on.longLease()}},
			func(ctx context.Context, _ *primitive.MessageExt) error {
				select {
				case <-done:
					return nil
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			})
		s.send("order")
		wait.Until(t, "the first copy runs", func() bool { return s.runs("order") == 1 })
		s.send("order")
		wait.Until(t, "the second copy is deferred", func() bool { return s.count(because(dedup.ErrBusy)) == 1 })
		close(done)
		wait.Until(t, "the second copy is skipped", func() bool { return s.count(outcome(dedup.Skipped)) == 1 })

		s.wantRuns(t, 1, "order")
		seen := s.deliveries("order")
		if seen[1].reconsumed != 0 || seen[2].reconsumed != 1 || seen[2].from != "%RETRY%"+s.Group {
			t.Errorf("deliveries: got %+v, want the third from the retry topic", seen)
		}
		// Two thirds of a lease are left at least, more than the 3 s that the broker
		// would have chosen.
		left := s.find(outcome(dedup.Deferred))[0].RetryAfter
		if away := seen[2].at.Sub(seen[1].at); away < left {
			t.Errorf("the copy came back after %v, want not before the %v that were left of the lease", away, left)
		}
	})
}

func TestBrokerWrongGroupsListenerRunsAndLosesNothing(t *testing.T) {
	onRmqtest(t, func(t *testing.T, on brokerKind) {
		s := newEnv(t, on, 1)
		s.ClientConsumer = true // The listener's NewPushConsumer would reject it.
		audit := s.Group + "-audit"
		s.createGroup(audit)
		s.join(listener.Options{}, succeed)
		s.send("order")
		wait.Until(t, "it is done", func() bool { return s.count(outcome(dedup.Ran)) == 1 })
		s.joinWith(listener.Options{}, func(m *member) error { return s.subscribe(m, s.Topic, succeed) },
			consumer.WithGroupName(audit))
		rejected := func(e dedup.Event) bool { return e.Redelivered && errors.Is(e.Err, listener.ErrGroup) }
		wait.Until(t, "it is sent back", func() bool { return s.count(rejected) > 0 })
		s.wantRuns(t, 1, "order")
	})
}

func TestBrokerNamespacesWithEqualNamesShareNoKeys(t *testing.T) {
	onRmqtest(t, func(t *testing.T, on brokerKind) {
		for name, application := range map[string]string{"by the group": "", "by an application": "billing"} {
			t.Run(name, func(t *testing.T) {
				a := newEnvIn(t, on, "tenantA", 1)
				b := a.inNamespace("tenantB")
				for _, s := range []*testEnv{a, b} {
					s.join(listener.Options{Application: application}, succeed)
					s.send("order-7", "order-7")
				}
				for _, s := range []*testEnv{a, b} {
					wait.Until(t, "both copies are acknowledged", func() bool { return s.count(acknowledged) >= 2 })
					s.wantRuns(t, 1, "order-7")
				}
			})
		}
	})
}

func TestBrokerListenerWithoutItsNamespaceRunsNothing(t *testing.T) {
	onRmqtest(t, func(t *testing.T, on brokerKind) {
		s := newEnvIn(t, on, "tenantA", 1)
		s.ClientConsumer = true // The listener's NewPushConsumer would reject it.
		s.send("order")
		configured := s.deployment.Namespace
		s.deployment.Namespace = ""
		s.joinWith(listener.Options{}, func(m *member) error { return s.subscribe(m, s.Topic, succeed) },
			consumer.WithNamespace(configured))
		s.deployment.Namespace = configured
		rejected := func(e dedup.Event) bool {
			return errors.Is(e.Err, listener.ErrGroup) && strings.Contains(e.Err.Error(), `Options.Namespace`)
		}
		wait.Until(t, "it is sent back", func() bool { return s.count(rejected) > 0 })
		if runs := s.runs("order"); runs > 0 {
			t.Errorf("it ran %d times", runs)
		}
	})
}

// inNamespace is a topic and a group with the names and the records of s, in
// another namespace.
func (s *testEnv) inNamespace(namespace string) *testEnv {
	s.t.Helper()
	other := &testEnv{t: s.t, brokerKind: s.brokerKind, deployment: s.deployment, broker: s.broker, records: s.records, producer: s.producer}
	other.Namespace = namespace
	other.members = 100 // members have names of their own
	other.createTopic(s.Topic, 1)
	other.createGroup(s.Group)
	return other
}

// A batch send of the Java client gives all its messages one UNIQ_KEY.
func TestBrokerSiblingsWithOneUniqKeyAllRun(t *testing.T) {
	onRmqtest(t, func(t *testing.T, on brokerKind) {
		s := newEnv(t, on, 1)
		s.join(listener.Options{Key: listener.DefaultKey(), BatchSize: 8}, failingFirst(1))
		keys := ids("sibling", 6)
		var batch []*primitive.Message
		for _, body := range keys {
			m := primitive.NewMessage(s.Topic, []byte(body))
			m.WithProperty(primitive.PropertyUniqueClientMessageIdKeyIndex, "7F0000010000000000000000"+s.Group[:8])
			batch = append(batch, m)
		}
		s.deliver(batch...)
		wait.Until(t, "all run", func() bool { return s.count(outcome(dedup.Ran)) >= len(keys) })
		s.wantRuns(t, 2, keys...) // the first failed
	})
}

func TestBrokerEqualMessagesOfAJavaBatchAllRun(t *testing.T) {
	tier.Require(t, tier.Full)
	onBrokers(t, func(t *testing.T, on brokerKind) {
		s := newEnv(t, on, 1)
		if output, err := testserver.JavaClient(t, s.NameServer, s.Topic, s.Group, "5", "tick").Output(); err != nil {
			t.Fatalf("%v\n%s", err, output)
		}
		s.join(listener.Options{Key: listener.DefaultKey()}, failingFirst(3))
		wait.Until(t, "all are acknowledged", func() bool { return s.count(acknowledged) >= 5 })
		if runs := s.runs("tick"); runs != 3+5 {
			t.Errorf("got %d runs, %d failed and %d skipped; want 8, 3 and 0",
				runs, s.count(outcome(dedup.Failed)), s.count(outcome(dedup.Skipped)))
		}
	})
}

// A client that cannot have the broker send a message back publishes it, with what
// may be the id of a whole batch for its origin.
func TestBrokerEqualMessagesStayApartWhenSendBacksAreRejected(t *testing.T) {
	t.Parallel()
	for name, unique := range map[string]string{"one UNIQ_KEY": "7F00000100000000000000000000", "no UNIQ_KEY": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newEnv(t, inProcess, 1)
			batch := make([]*primitive.Message, 5)
			for i := range batch {
				batch[i] = primitive.NewMessage(s.Topic, []byte("tick"))
				batch[i].WithProperty(primitive.PropertyUniqueClientMessageIdKeyIndex, unique)
			}
			s.deliver(batch...)
			s.rmq.RejectSendBack(-1)
			s.rmq.RejectRequests(rmqtest.SendMessage, 1, remoting.NoPermission) // The batch is left to the client.
			s.join(listener.Options{Key: listener.DefaultKey(), BatchSize: 5}, failingFirst(5))
			wait.Until(t, "all have run", func() bool { return s.count(outcome(dedup.Ran)) >= 5 })
			if runs := s.runs("tick"); runs != 10 {
				t.Errorf("got %d runs of 5 messages after 5 failures, want 10", runs)
			}
			again := func(e dedup.Event) bool { return e.Attempt > 1 }
			if failed := s.count(outcome(dedup.Failed)); failed != 5 || s.count(again) == 0 {
				t.Errorf("got %d failures and %d second attempts, want 5 and some: the keys have changed", failed, s.count(again))
			}
			if s.returnedByTheClient() == 0 && unique != "" {
				t.Error("the client has published no copy")
			}
		})
	}
}

// A batch send of the Go client gives its messages no UNIQ_KEY at all: what
// stays over retries is the offset of the first stored copy.
func TestBrokerABatchWithoutUniqKeyIsRecognizedOnRetries(t *testing.T) {
	t.Parallel()
	t.Run("published by the listener", func(t *testing.T) { retryBatchWithoutUniqKey(t, false) })
	t.Run("sent back by a framework's consumer", func(t *testing.T) { retryBatchWithoutUniqKey(t, true) })
}

func retryBatchWithoutUniqKey(t *testing.T, framework bool) {
	onBrokers(t, func(t *testing.T, on brokerKind) {
		s := newEnv(t, on, 1)
		s.ClientConsumer = framework
		keys := ids("member", 4)
		var batch []*primitive.Message
		for _, body := range keys {
			batch = append(batch, primitive.NewMessage(s.Topic, []byte(body)))
		}
		s.deliver(batch...)
		s.join(listener.Options{Key: listener.DefaultKey(), BatchSize: 4},
			func(_ context.Context, m *primitive.MessageExt) error {
				// A retry has a UNIQ_KEY if the listener or the client has published it.
				if m.ReconsumeTimes == 0 && m.GetProperty(primitive.PropertyUniqueClientMessageIdKeyIndex) != "" {
					t.Error("the client has given a member of a batch a UNIQ_KEY")
				}
				if string(m.Body) == keys[2] && s.runs(keys[2]) <= 2 {
					return errBoom
				}
				return nil
			})
		wait.Until(t, "all are done", func() bool { return s.count(outcome(dedup.Ran)) == 4 })
		s.wantRuns(t, 1, keys[0], keys[1], keys[3])
		s.wantRuns(t, 3, keys[2])
		if attempts := s.count(func(e dedup.Event) bool { return e.Attempt == 3 }); attempts != 1 {
			t.Errorf("got %d third attempts, want 1: the key changed between the retries", attempts)
		}
		if framework {
			wait.Until(t, "the siblings in the failed batch are skipped", func() bool { return s.count(outcome(dedup.Skipped)) >= 3 })
		}
	})
}
