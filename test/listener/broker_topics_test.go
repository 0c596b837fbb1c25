package listener

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// The retry topic of a group mixes its topics, and the client gives such a
// batch to the callback of its first message. They fail until there was one.
func TestBrokerTwoTopicsOfAGroupReachTheirOwnHandlers(t *testing.T) {
	onBestBroker(t, func(t *testing.T, on brokerKind) {
		s := newEnv(t, on, 1)
		refunds := s.Topic + "-refunds"
		s.createTopic(refunds, 1)
		const n = 20
		for i := range n { // the same keys on both topics
			for _, topic := range []string{s.Topic, refunds} {
				id := fmt.Sprintf("order-%d", i)
				s.deliver(primitive.NewMessage(topic, []byte(topic+" "+id)).WithKeys([]string{id}))
			}
		}
		own := func(topic string) listener.Handler {
			return func(_ context.Context, m *primitive.MessageExt) error {
				if m.Topic != topic {
					t.Errorf("the handler of %s got a message of %s", topic, m.Topic)
				}
				if s.runs(string(m.Body)) <= 2 || !s.mixed(refunds) {
					return errBoom
				}
				return nil
			}
		}
		s.joinWith(listener.Options{BatchSize: 32}, func(m *member) error {
			for _, topic := range []string{s.Topic, refunds} {
				if err := s.subscribe(m, topic, own(topic)); err != nil {
					return err
				}
			}
			return nil
		})
		wait.Until(t, "all are done", func() bool { return s.count(outcome(dedup.Ran)) == 2*n })
		for i := range n {
			for _, topic := range []string{s.Topic, refunds} {
				body := fmt.Sprintf("%s order-%d", topic, i)
				s.wantRuns(t, max(3, s.runs(body)), body)
			}
			for _, topic := range []string{s.Topic, refunds} {
				recorded := func(e dedup.Event) bool {
					return e.Outcome == dedup.Ran && e.Key.Topic == topic && e.Key.ID == fmt.Sprintf("order-%d", i)
				}
				if got := s.count(recorded); got != 1 {
					t.Errorf("order-%d is recorded %d times under %s, want once", i, got, topic)
				}
			}
		}
	})
}

// mixed reports whether a batch had messages of other beside those of the environment's topic.
func (s *testEnv) mixed(other string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, all := range s.seen {
		if slices.ContainsFunc(all, func(one seenDelivery) bool {
			return slices.Contains(one.batch, s.Topic) && slices.Contains(one.batch, other)
		}) {
			return true
		}
	}
	return false
}
