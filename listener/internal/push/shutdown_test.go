package push_test

import (
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestAHeartbeatDuringAShutdownDoesNotJoinTheGroupAgain(t *testing.T) {
	f := newFixture(t)
	instance := store.NewOwner().String()
	c := f.start(succeed, consumer.WithInstance(instance))
	push.EndHeartbeats(c)
	f.must(push.LeaveGroup(c))
	push.SendHeartbeat(c)
	f.wantMember("billing", instance, false)
}

func TestShutdownSparesOtherConsumersOfTheSameInstance(t *testing.T) {
	f := newFixture(t)
	instance := store.NewOwner().String()
	f.start(succeed, consumer.WithInstance(instance), consumer.WithGroupName("shipping"))
	first := f.start(succeed, consumer.WithInstance(instance))
	f.must(push.Shutdown(first))
	f.wantMember("billing", instance, false)
	f.wantMember("shipping", instance, true)

	successor := f.start(succeed, consumer.WithInstance(instance))
	f.must(push.Shutdown(first))
	push.SendHeartbeat(successor)
	f.wantMember("billing", instance, true)
}
