package listener

import (
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
)

// A real broker that handles a heartbeat after the connection has closed keeps the consumer for two minutes.
func TestShutdownWaitsForHeartbeatResponse(t *testing.T) {
	if tier.Race {
		t.Skip("the client's Shutdown races with its own rebalance")
	}
	t.Parallel()
	for name, plain := range map[string]bool{"the listener's consumer": false, "a plain consumer": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newEnv(t, inProcess, 1)
			s.ClientConsumer = plain
			m := s.join(listener.Options{}, succeed)
			const delay = 1500 * time.Millisecond
			stalls := wait.WatchStalls(t.Context())
			absent := time.Now()
			s.rmq.DelayReplies(rmqtest.Heartbeat, -1, delay)
			wait.UntilSuccess(s.t, "remove the consumer from its group", func() error {
				id, err := s.firstMember()
				if err != nil {
					return err
				}
				fields := map[string]string{"clientID": id, "consumerGroup": s.Group}
				_, err = remoting.Caller{}.Call(t.Context(), s.broker, remoting.UnregisterClient, fields)
				return err
			})
			wait.Until(t, "the next heartbeat brings the consumer back into its group", func() bool {
				asked := time.Now()
				if _, err := s.firstMember(); err != nil {
					absent = asked
					return false
				}
				return true
			})
			s.leave(m)
			// After a stall, the client itself may have stopped waiting for the response.
			if took := time.Since(absent); took < delay && stalls.Count() == 0 {
				t.Errorf("the consumer stopped %v after its heartbeat, before the response", took)
			}
		})
	}
}
