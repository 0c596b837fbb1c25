package config_test

import (
	"context"
	"errors"
	"maps"
	"net"
	"regexp"
	"sync"
	"testing"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/resolver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// onServers is a configuration with names that nobody else has.
func onServers(t *testing.T) config.Config {
	t.Helper()
	c := at(testserver.Shared(t, "DEDUP_TEST_REDIS"))
	_, port, err := net.SplitHostPort(testserver.Shared(t, "DEDUP_TEST_NAMESRV"))
	if err != nil {
		t.Fatal(err)
	}
	own := "open-" + store.NewOwner().String()[:12]
	c.RocketMQ.NameServers = []string{net.JoinHostPort("localhost", port)} // a name on purpose
	c.RocketMQ.Group = own
	c.RocketMQ.ConsumeMessageBatchMaxSize = 1 // otherwise done messages are redelivered with their batch and counted twice
	c.Topics = []config.Topic{{Name: own + "-orders", Key: "keys", Tags: "paid"}, {Name: own + "-refunds", Key: "keys"}}
	return c
}

// runFunc is open.Run or a function like it.
type runFunc = func(context.Context, config.Config, listener.Listener, listener.Handler) error

// runPushConsumer subscribes to each topic with an empty selector, as the manual does.
func runPushConsumer(ctx context.Context, c config.Config, l listener.Listener, h listener.Handler) error {
	p, err := open.PushConsumer(c, l)
	if err != nil {
		return err
	}
	for _, topic := range c.Topics {
		if err := p.Subscribe(topic.Name, consumer.MessageSelector{}, l.Each(h)); err != nil {
			return err
		}
	}
	return l.Run(ctx)
}

// consumed runs a consumer of c until as many messages as wanted have ended,
// and returns how often each key ran.
func consumed(t *testing.T, c config.Config, run runFunc, ended int) map[string]int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	records, closeRecords, err := open.Store(ctx, c)
	must(t, err)
	var mu sync.Mutex // guards runs and ended
	runs := map[string]int{}
	done := make(chan struct{})
	observer := dedup.ObserverFunc(func(_ context.Context, e dedup.Event) {
		mu.Lock()
		defer mu.Unlock()
		if e.Outcome.Finished() {
			if ended--; ended == 0 {
				close(done)
			}
		}
	})
	l, err := open.Listener(c, records, open.Options{Guard: dedup.Options{Observer: observer}})
	must(t, err)
	running, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		defer stop()
		select {
		case <-done:
		case <-running.Done():
		}
	}()
	must(t, run(running, c, l, func(ctx context.Context, m *primitive.MessageExt) error {
		mu.Lock()
		defer mu.Unlock()
		claim, _ := dedup.FromContext(ctx)
		runs[claim.Key.Topic+" "+claim.Key.ID]++
		if m.GetKeys() == "fails" && m.ReconsumeTimes == 0 {
			return errors.New("the first run fails")
		}
		return nil
	}))
	if ctx.Err() != nil {
		t.Error("not all messages ended in time")
	}
	must(t, closeRecords())
	mu.Lock()
	defer mu.Unlock()
	return runs
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// produce sends messages given as topic, tag, key.
func produce(t *testing.T, c config.Config, messages [][3]string) {
	t.Helper()
	for _, topic := range c.Topics {
		wait.UntilSuccess(t, "create the topic", func() error {
			return rmqadmin.CreateTopic(t.Context(), topic.Name, 2, c.RocketMQ.NameServers,
				rmqadmin.Options{Namespace: c.RocketMQ.Namespace})
		})
	}
	p, err := rocketmq.NewProducer(producer.WithNsResolver(resolver.New(c.RocketMQ.NameServers)),
		producer.WithNamespace(c.RocketMQ.Namespace), producer.WithInstanceName(store.NewOwner().String()))
	must(t, err)
	must(t, p.Start())
	defer func() { must(t, p.Shutdown()) }()
	for _, m := range messages {
		message := primitive.NewMessage(m[0], []byte("body")).WithTag(m[1]).WithKeys([]string{m[2]})
		_, err := p.SendSync(t.Context(), message)
		must(t, err)
	}
}

func TestAConsumerFromAConfiguration(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		namespace string
		run       runFunc
	}{
		"plain":                      {"", open.Run},
		"with a namespace and a URL": {"shop", open.Run},
		"with PushConsumer":          {"", runPushConsumer},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := onServers(t)
			c.RocketMQ.Namespace = row.namespace
			if row.namespace != "" { // Alibaba Cloud has both.
				c.RocketMQ.NameServers[0] = "http://" + c.RocketMQ.NameServers[0]
			}
			orders := c.Topics[0].Name
			refunds := c.Topics[1].Name
			produce(t, c, [][3]string{
				{orders, "draft", "A1"}, // nobody subscribed to this tag
				{orders, "paid", "A2"}, {orders, "paid", "A2"}, {orders, "paid", "fails"},
				{refunds, "any", "A2"},
			})
			got := consumed(t, c, row.run, 4)
			want := map[string]int{orders + " A2": 1, orders + " fails": 2, refunds + " A2": 1}
			if !maps.Equal(got, want) {
				t.Errorf("runs: got %v, want %v", got, want)
			}
		})
	}
}

func TestStartReportsWhatIsWrong(t *testing.T) {
	t.Parallel()
	good := onServers(t)
	produce(t, good, nil)
	for _, row := range []struct {
		name, want string
		change     func(*config.Config)
	}{
		{"no name server there", "name server 127.0.0.1:1", func(c *config.Config) {
			c.RocketMQ.NameServers = []string{"127.0.0.1:1"}
		}},
		{"a topic that does not exist", "rmqadmin.CreateTopic", func(c *config.Config) {
			c.Topics = []config.Topic{{Name: c.RocketMQ.Group + "-nowhere", Key: "keys"}}
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := good
			row.change(&c)
			err := start(t, c)
			if err == nil || !regexp.MustCompile("^rocketmq: .*"+row.want).MatchString(err.Error()) {
				t.Errorf("got %v, want an error with %q", err, row.want)
			}
		})
	}
}

// start returns the error of a consumer that is expected not to start.
func start(t *testing.T, c config.Config) error {
	t.Helper()
	records, closeRecords, err := open.Store(t.Context(), c)
	must(t, err)
	defer func() { must(t, closeRecords()) }()
	l, err := open.Listener(c, records, open.Options{})
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		select {
		case <-l.Ready():
			cancel()
		case <-ctx.Done():
		}
	}()
	return open.Run(ctx, c, l, func(context.Context, *primitive.MessageExt) error { return nil })
}
