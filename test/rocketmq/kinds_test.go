package rocketmq

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
)

func TestKinds(t *testing.T) {
	t.Parallel()
	kinds := brokertest.RocketMQKinds(underTest() != v4)
	for name, orderly := range map[string]bool{"concurrent": false, "orderly": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if orderly {
				pushtest.SkipRacyClient(t, "takeMessages")
			}
			brokertest.RunKinds(t, brokertest.Broker{
				New: func(t *testing.T, _ bool) brokertest.Driver {
					d := newDriver(t, underTest(), false)
					d.orderly = orderly
					return d
				},
				Kinds: kinds, Ordered: orderly, HasPauseAfter: !orderly,
			})
		})
	}
}

func TestEveryKindIsRetriedDespiteAQueueLock(t *testing.T) {
	t.Parallel()
	d := newDriver(t, underTest(), false)
	f := brokertest.NewFixture(t, d)
	b := brokertest.Broker{Kinds: brokertest.RocketMQKinds(d.on != v4)}
	if d.on != v4 { // RocketMQ 5 turns these into dead letters while the lock lasts.
		b.Kinds = slices.DeleteFunc(b.Kinds, func(k brokertest.Kind) bool {
			return k == brokertest.ForwardedRetry || k == brokertest.Replayed
		})
	}
	k := brokertest.StartKinds(f, b, 10, brokertest.FailByKey, "retry")
	d.Ask(d.Masters[d.Broker], remoting.LockQueues, nil, fmt.Sprintf(
		`{"consumerGroup":%q,"clientId":"gone","mqSet":[{"topic":%[1]q,"brokerName":%q,"queueId":0}]}`, d.Group, d.Broker))
	ids := k.SendKinds("retry")
	f.AwaitRuns(2, ids...)
	k.WantNoNewDeadLetter()
	t.Logf("figure: kinds=%d retried=%d", len(b.Kinds), len(ids))
}

// A third of the orders fail twice. The pause starts in the first run of the order in the middle.
func TestOrdersWithTheirTransactionIDAsKeySucceedOnce(t *testing.T) {
	t.Parallel()
	const queues = 4
	total := tier.Pick(30, 30, 3000)
	d := newDriver(t, underTest(), false)
	f := brokertest.NewFixture(t, d)
	f.CreateWithMails(queues)
	d.change = func(o *listener.Options) {
		o.Topics[0].Key = key.Func(func(m *key.Message) (string, error) {
			return m.Source.(*primitive.MessageExt).TransactionId, nil
		})
	}
	var c atomic.Pointer[brokertest.Pausable]
	var started, succeeded atomic.Int64
	var paused atomic.Bool
	f.Handle = func(ctx context.Context, m brokertest.Message, run int) error {
		id := m.Headers[brokertest.IDHeader]
		if m.TransactionID == "" { // It is a mail.
			return brokertest.FailByKey(ctx, m, run)
		}
		if run == 1 && started.Add(1) == int64(total/2) {
			if err := c.Load().Pause(d.Group); err != nil {
				t.Error(err)
			}
			paused.Store(true)
		}
		if strings.HasPrefix(id, "failing") && run <= 2 {
			return brokertest.ErrHandler
		}
		succeeded.Add(1)
		return nil
	}
	c.Store(new(f.ConsumePausable(false)))
	ids := map[string][]string{} // by prefix
	for i := range total {
		prefix := []string{"failing", "good", "good"}[i%3]
		m := brokertest.Order(fmt.Sprint(prefix, i))
		m.Kind = brokertest.Transactional
		m.Queue = i % queues
		f.Send(orders, m)
		ids[prefix] = append(ids[prefix], m.Headers[brokertest.IDHeader])
	}
	f.Await("the pause", paused.Load)
	f.AwaitMailRetry()
	inPause := succeeded.Load()
	f.Must(c.Load().Resume(d.Group))
	f.AwaitRuns(3, ids["failing"]...)
	f.AwaitAllDone(total)
	f.AwaitRuns(3, ids["failing"]...)
	f.AwaitRuns(1, ids["good"]...)
	f.WantNoDeadLetter()
	t.Logf("figure: orders=%d failed_twice=%d succeeded_before_resume=%d succeeded=%d",
		total, len(ids["failing"]), inPause, succeeded.Load())
}
