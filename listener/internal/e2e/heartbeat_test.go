package e2e

import (
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
)

// A real broker that handles a heartbeat after the connection has closed keeps the consumer for two minutes.
func TestShutdownWaitsForTheAnswerToAHeartbeat(t *testing.T) {
	if tier.Race {
		t.Skip("the client's Shutdown races with its own rebalance")
	}
	t.Parallel()
	for name, plain := range map[string]bool{"with ConsumerOptions": false, "without": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newEnv(t, inProcess, 1)
			s.ClientConsumer = plain
			// The start waits for the first heartbeat. The second is due after a second, so it follows at once.
			const delay = 1500 * time.Millisecond
			s.rmq.DelayReplies(rmqtest.Heartbeat, -1, delay)
			began := time.Now()
			s.leave(s.join(listener.Options{}, succeed))
			if took := time.Since(began); took < 2*delay {
				t.Errorf("the consumer has stopped after %v, before the answer to its second heartbeat", took)
			}
		})
	}
}
