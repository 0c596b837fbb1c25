package listener

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	rmqproducer "github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// txUnknown makes the broker ask again how a transaction ended. The versions of the client spell its name differently.
const txUnknown = primitive.RollbackMessageState + 1

// The transaction's outcome is not reported until the broker stops checking back. The broker then rejects the first
// publish, so the message is redelivered.
func TestTxMsgAbandonedByBrokerIsRescued(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	for _, namespace := range []string{"", "shop"} {
		t.Run("namespace="+namespace, func(t *testing.T) {
			t.Parallel()
			c := newChain(t, realBroker)
			c.deaf = true
			c.namespace = namespace
			c.createTopic("shop%"+c.next, 2)
			c.books(c.book, true)
			c.ships()
			c.rescues()
			c.send("a", "b")
			c.shipped("a", "b")
		})
	}
}

// rescues adds a consumer of what the broker has given up.
func (c *chain) rescues() {
	c.t.Helper()
	c.awaitGivenUpTopic()
	c.createGroup(c.Group + "-rescue")
	stop, err := c.deployment.joinRescue(c.records, &flakyProducer{Producer: c.testEnv.producer}, "rescues")
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		if err := stop(); err != nil {
			c.t.Error(err)
		}
	})
}

// awaitGivenUpTopic makes a fresh broker create its topic for given-up messages, by sending a half message whose
// transaction never ends. The client cannot subscribe to that topic before, and nobody else may create it.
func (s *testEnv) awaitGivenUpTopic() {
	s.t.Helper()
	exists := func() bool {
		_, err := remoting.Caller{}.Call(s.t.Context(), s.NameServer, remoting.GetRoute, map[string]string{"topic": txmsg.GivenUpTopic})
		return err == nil
	}
	if exists() {
		return
	}
	name := s.Group + "-undecided"
	p, err := rocketmq.NewTransactionProducer(undecided{},
		rmqproducer.WithNameServer([]string{s.NameServer}), rmqproducer.WithGroupName(name), rmqproducer.WithInstanceName(name))
	if err == nil {
		err = p.Start()
	}
	if err == nil {
		_, err = p.SendMessageInTransaction(s.t.Context(), primitive.NewMessage(s.Topic, []byte("undecided")))
	}
	if err != nil {
		s.t.Fatal(err)
	}
	wait.Until(s.t, "the broker gives up a half message", exists)
	pushtest.Shutdown(p)
}

// undecided never tells the broker how a transaction has ended.
type undecided struct{}

func (undecided) ExecuteLocalTransaction(*primitive.Message) primitive.LocalTransactionState {
	return txUnknown
}

func (undecided) CheckLocalTransaction(*primitive.MessageExt) primitive.LocalTransactionState {
	return txUnknown
}

// flakyProducer is a producer that fails at first.
type flakyProducer struct {
	rocketmq.Producer
	tries atomic.Int64
}

func (p *flakyProducer) SendSync(ctx context.Context, msgs ...*primitive.Message) (*primitive.SendResult, error) {
	if p.tries.Add(1) <= 2 {
		return nil, errBoom
	}
	return p.Producer.SendSync(ctx, msgs...)
}

// joinRescue starts a consumer of what the broker has given up of the first step.
func (p deployment) joinRescue(
	records store.Store, to rocketmq.Producer, name string,
) (stop func() error, err error) {
	l, err := listener.NewDedupConcurrentListener(p.Group, records, listener.Options{
		Key: key.Keys(), Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)},
	})
	if err != nil {
		return nil, err
	}
	out, err := txmsg.New(l)
	if err != nil {
		return nil, err
	}
	c, err := rocketmq.NewPushConsumer(
		consumer.WithNsResolver(primitive.NewPassthroughResolver([]string{p.NameServer})),
		consumer.WithGroupName(p.Group+"-rescue"), consumer.WithInstance(p.instance(name+"-rescue")),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
	)
	if err == nil {
		err = c.Subscribe(txmsg.GivenUpTopic, consumer.MessageSelector{}, out.Rescue(to))
	}
	if err == nil {
		err = c.Start()
	}
	return func() error {
		if tier.Race { // its Shutdown races with its own rebalance
			return nil
		}
		return drainAndStop(l, c)
	}, err
}
