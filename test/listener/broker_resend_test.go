package listener

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// A message is a dead letter for a fault that is fixed later. Then somebody sends it
// again, as a new message, as one with all that the old one had, or with the
// button of a dashboard.
func TestBrokerADeadMessageThatIsSentAgainRuns(t *testing.T) {
	onBestBroker(t, func(t *testing.T, on brokerKind) {
		s := newEnv(t, on, 1)
		var fixed atomic.Bool
		var dead atomic.Pointer[primitive.MessageExt]
		s.join(listener.Options{}, func(_ context.Context, m *primitive.MessageExt) error {
			if fixed.Load() {
				return nil
			}
			dead.Store(m)
			return dedup.Permanent(errBoom)
		})
		for n, resend := range []func(){
			func() { s.send("order-0") },
			func() {
				m := primitive.NewMessage(s.Topic, dead.Load().Body)
				m.WithProperties(dead.Load().GetProperties())
				s.deliver(m)
			},
			func() { s.consumeDirectly(dead.Load().OffsetMsgId) },
		} {
			if n == 2 && on == inProcess {
				continue // it has no such command
			}
			fixed.Store(false)
			before := s.dead()
			id := fmt.Sprintf("order-%d", n)
			s.send(id)
			wait.Until(t, "it is a dead letter", func() bool { return s.runs(id) > 0 && s.dead() > before })
			ran := s.count(outcome(dedup.Ran))
			fixed.Store(true)
			resend()
			wait.Until(t, "it runs when it is sent again", func() bool { return s.count(outcome(dedup.Ran)) > ran })
		}
	})
}

var clientID = regexp.MustCompile(`"consumerIdList":\["([^"]+)"`)

// firstMember returns the client ID of a member of the group.
func (s *testEnv) firstMember() (string, error) {
	caller := remoting.Caller{Timeout: wait.Limit}
	body, err := caller.Call(s.t.Context(), s.broker, remoting.ConsumerIDs, map[string]string{"consumerGroup": s.Group})
	if err != nil {
		return "", err
	}
	id := clientID.FindSubmatch(body)
	if id == nil {
		return "", errors.New("the group has no member")
	}
	return string(id[1]), nil
}

// consumeDirectly has the broker give a stored message to the group's member, as
// dashboards do to send a dead letter again.
func (s *testEnv) consumeDirectly(offsetID string) {
	s.t.Helper()
	const consumeDirectly = 309
	wait.UntilSuccess(s.t, "consume directly", func() error {
		id, err := s.firstMember()
		if err != nil {
			return err
		}
		_, err = remoting.Caller{}.Call(s.t.Context(), s.broker, consumeDirectly, map[string]string{
			"consumerGroup": s.Group, "clientId": id, "msgId": offsetID, "topic": s.Topic, "brokerName": "",
		})
		return err
	})
}
