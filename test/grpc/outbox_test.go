package grpc

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

// lateCommit commits a transaction only after the broker's usual 15 check-backs.
type lateCommit struct{ checks atomic.Int32 }

func (*lateCommit) ExecuteLocalTransaction(*primitive.Message) primitive.LocalTransactionState {
	return primitive.RollbackMessageState + 1 // It means unknown; the client's versions spell that name differently.
}

func (l *lateCommit) CheckLocalTransaction(*primitive.MessageExt) primitive.LocalTransactionState {
	if l.checks.Add(1) <= 15 {
		return l.ExecuteLocalTransaction(nil)
	}
	return primitive.CommitMessageState
}

// Package txmsg relies on this behavior of the broker.
func TestTheBrokerAcceptsANegativeCountOfCheckBacks(t *testing.T) {
	t.Parallel()
	d := newDriver(t)
	f := brokertest.NewFixture(t, d)
	f.Handle = func(_ context.Context, m brokertest.Message, _ int) error {
		if count, isSet := m.Headers[primitive.PropertyTranscationCheckTimes]; isSet {
			t.Errorf("the handler saw the count %s", count)
		}
		return nil
	}
	f.Create(orders, 1)
	f.Consume()
	p, err := rocketmq.NewTransactionProducer(new(lateCommit), producer.WithNameServer([]string{d.NameServer}),
		producer.WithGroupName(d.Group), producer.WithInstanceName(d.Group), producer.WithSendMsgTimeout(wait.Limit),
		producer.WithCredentials(rmqcluster.Administrator.Credentials))
	f.Must(err)
	f.Must(p.Start())
	defer pushtest.Shutdown(p)
	m := primitive.NewMessage(d.Group, []byte("order"))
	m.WithProperties(map[string]string{brokertest.IDHeader: "order", primitive.PropertyTranscationCheckTimes: "-3000"})
	_, err = p.SendMessageInTransaction(t.Context(), m)
	f.Must(err)
	f.AwaitRuns(1, "order")
}
