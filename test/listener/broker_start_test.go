package listener

import (
	"log/slog"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

func TestBrokerAStartErrorHasARemedy(t *testing.T) {
	t.Parallel()
	s := newEnv(t, realBroker, 1)
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1"})
	defer client.Close()
	stopped, err := redisstore.New(client, redisstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		nameServer string
		records    store.Store
		want       string
	}{
		{s.broker, s.records, "not a name server, whose default port is 9876): check the name server addresses"},
		{s.NameServer, stopped, "the store is down: start it"},
	} {
		o := listener.Options{Key: key.Keys(), Logger: slog.New(slog.DiscardHandler)}
		l, err := listener.NewDedupConcurrentListener(s.Group, c.records, o)
		if err != nil {
			t.Fatal(err)
		}
		push, err := l.NewPushConsumer(consumer.WithNameServer([]string{c.nameServer}))
		if err != nil {
			t.Fatal(err)
		}
		if err := push.Subscribe(s.Topic, consumer.MessageSelector{}, l.Each(s.failsEveryTenthOnce)); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "a start without a stall", func() bool { // A timeout has a different remedy.
			stalls := wait.WatchStalls(t.Context())
			err = push.Start()
			return stalls.Count() == 0
		})
		pushtest.WantError(t, err, c.want)
		_ = l.Close() // It has not started.
	}
}
