package grpc

import (
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
)

func TestEveryBrokerIsRead(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 1)
	f.Handle = brokertest.FailByKey
	d.onEachBroker(func() { f.Create(orders, 2) })
	f.Consume()
	d.onEachBroker(func() {
		f.AwaitRuns(1, f.SendOrders(d.Broker, 4, 0, 1)...)
		dead := f.SendOrders("dead on "+d.Broker, 1)
		f.AwaitDeadLetter(dead[0])
		f.AwaitRuns(2, dead...)
	})
}
