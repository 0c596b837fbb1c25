package rocketmq

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

func TestAConsumerStartsAndDrainsThroughItsListener(t *testing.T) {
	t.Parallel()
	for _, orderly := range []bool{false, true} {
		t.Run(fmt.Sprint("orderly=", orderly), func(t *testing.T) {
			t.Parallel()
			d := newDriver(t, underTest(), false)
			d.orderly = orderly
			d.Create(brokertest.Orders, 1)
			records, err := memstore.New(memstore.Options{})
			d.Must(err)
			l, err := d.listener(records, brokertest.Options{Key: key.JSON("no"), Retries: 3})
			d.Must(err)
			c, err := l.NewPushConsumer(consumer.WithNameServer([]string{d.Endpoint}), consumer.WithCredentials(d.credentials))
			d.Must(err)
			t.Cleanup(func() { d.Must(l.Close()) })
			pushtest.WantError(t, c.Start(), "subscribe to a topic first")

			var running, finished atomic.Bool
			release, finish := context.WithCancel(t.Context())
			defer finish()
			handle := func(ctx context.Context, _ *primitive.MessageExt) error {
				running.Store(true)
				<-release.Done()
				finished.Store(ctx.Err() == nil)
				return nil
			}
			d.Must(c.Subscribe(d.Group, d.selector, l.Each(handle)))
			pushtest.WantError(t, c.Subscribe(d.Group, d.selector, l.Each(handle)), "subscribe once")
			d.Must(c.Start())
			d.Send(brokertest.Orders, brokertest.Message{Body: []byte(`{"no":1}`)})
			d.Await("the handler", running.Load)

			drained := make(chan bool, 1)
			go func() { drained <- c.Shutdown() == nil && finished.Load() }()
			d.Await("the drain", func() bool {
				probe := httptest.NewRecorder()
				l.Probes().ServeHTTP(probe, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/readyz", nil))
				return probe.Code != http.StatusOK
			})
			finish()
			if !<-drained {
				t.Error("Shutdown failed, or did not let the handler finish")
			}
		})
	}
}

func TestServersWithBinaryHeaders(t *testing.T) {
	t.Parallel()
	if underTest() != v5 {
		t.Skip("the test starts its own servers, so it does not depend on the deployment")
	}
	nameServer := testserver.RocketMQ(t, "ROCKETMQ_SERIALIZE_TYPE=ROCKETMQ")
	d := &driver{on: v5, Cluster: rmqcluster.New(t, rmqcluster.Options{NameServer: nameServer, Endpoint: nameServer})}
	f := brokertest.NewFixture(t, d)
	f.Handle = brokertest.FailByKey
	f.Create(orders, 2)
	f.Consume()
	healthy := f.SendOrders("healthy", 16, 0, 1)
	retried := f.SendOrders("retry", 3, 0, 1)
	f.AwaitDeadLetter(f.SendOrders("dead", 1)[0])
	f.AwaitRuns(2, retried...)
	f.AwaitRuns(1, healthy...)
	f.Replay(healthy[0])
	f.AwaitRuns(2, healthy[0])
}
