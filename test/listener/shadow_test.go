package listener

import (
	"context"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// In shadow mode a consumer does what it did without the listener: each message runs,
// copies too, one without a key, and one whose batch holds its copy.
func TestBrokerShadowModeRunsEverythingAndCountsTheDuplicates(t *testing.T) {
	onRmqtest(t, func(t *testing.T, on brokerKind) {
		s := newEnv(t, on, 1)
		s.sendTogether("a", "a", "b")
		s.deliver(primitive.NewMessage(s.Topic, []byte("no key")))
		s.send("b", "c")
		m := s.join(listener.Options{
			BatchSize:  8,
			MissingKey: key.MissingDeadLetter,
			Policy:     dedup.Policy{Mode: dedup.Shadow},
		}, func(context.Context, *primitive.MessageExt) error { return nil })
		wait.Until(t, "every message has run", func() bool { return s.count(outcome(dedup.Ran)) >= 6 })
		for body, want := range map[string]int{"a": 2, "b": 2, "c": 1, "no key": 1} {
			if got := s.runs(body); got != want {
				t.Errorf("%s: got %d runs, want %d", body, got, want)
			}
		}
		if got := m.Stats().Duplicates; got != 2 {
			t.Errorf("got %d duplicates, want the copies of a and b", got)
		}
	})
}
