package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// lease is for tests in which a lease must expire, such as those that kill a consumer.
const lease = 3 * time.Second

// member is one push consumer of a group and its listener.
type member struct {
	*listener.DedupConcurrentListener
	name   string
	client rocketmq.PushConsumer
	left   bool
}

// newMember joins the group at p. subscribe is called before the start. If only the start fails, it returns the member
// with the error.
func newMember(
	p deployment, name string, records store.Store, o listener.Options, subscribe func(*member) error,
	more ...consumer.Option,
) (*member, error) {
	started := time.Now()
	for {
		m, err := startMember(p, name, records, o, subscribe, more...)
		if !isStartTimeout(err) || time.Since(started) > wait.Limit {
			return m, err
		}
	}
}

// isStartTimeout reports whether a start has failed in the check of the store or in the client's request for the
// topic's route. A stall of the machine can outlast the timeouts of both.
func isStartTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || strings.Contains(fmt.Sprint(err), "route info not found")
}

func startMember(
	p deployment, name string, records store.Store, o listener.Options, subscribe func(*member) error,
	more ...consumer.Option,
) (*member, error) {
	if o.Key == nil {
		o.Key = key.Keys()
	}
	o.DelayLevels = p.Levels
	if p.LongTimeouts {
		o = withLongTimeouts(o)
	}
	o.Policy.Lease = cmp.Or(o.Policy.Lease, lease)
	o.Namespace = p.Namespace
	o.NoSweep = true
	o.DrainTimeout = cmp.Or(o.DrainTimeout, wait.Limit)
	o.Guard.Logger = slog.New(slog.DiscardHandler)
	l, err := listener.NewDedupConcurrentListener(p.Group, records, o)
	if err != nil {
		return nil, err
	}
	m := &member{DedupConcurrentListener: l, name: name}
	options := append([]consumer.Option{
		consumer.WithNamespace(p.Namespace),
		consumer.WithNsResolver(primitive.NewPassthroughResolver([]string{p.NameServer})),
		consumer.WithGroupName(p.Group),
		consumer.WithInstance(p.instance(name)),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
		consumer.WithConsumeMessageBatchMaxSize(max(1, o.BatchSize)),
		consumer.WithMaxReconsumeTimes(cmp.Or(o.MaxReconsumeTimes, -1)),
		consumer.WithConsumeTimeout(cmp.Or(o.ConsumeTimeout, 15*time.Minute)),
	}, more...)
	if p.Alone {
		options = append(options, consumer.WithStrategy(allQueues))
	}
	if p.ClientConsumer {
		m.client, err = rocketmq.NewPushConsumer(options...)
	} else {
		m.client, err = l.NewPushConsumer(options...)
	}
	if err != nil {
		return nil, err
	}
	if err := subscribe(m); err != nil {
		return nil, err
	}
	return m, m.client.Start()
}

// withLongTimeouts fills in the timeouts and the lease that a test has not chosen.
func withLongTimeouts(o listener.Options) listener.Options {
	if o.Policy.Lease == 0 {
		o.Policy.Lease = 90 * time.Second
		// The takeover of an expired claim can wait for two call timeouts, so this one is well below wait.Limit.
		o.Guard.CallTimeout = cmp.Or(o.Guard.CallTimeout, 20*time.Second)
		// A busy duplicate asks for a delay that outlasts the lease. With only the short delays, it returns in seconds.
		last := slices.IndexFunc(o.DelayLevels, func(d time.Duration) bool { return d > lease })
		o.DelayLevels = o.DelayLevels[:last+1]
	}
	return o
}

// allQueues is the rebalance strategy of a member that has no other beside it.
func allQueues(_, _ string, all []*primitive.MessageQueue, _ []string) []*primitive.MessageQueue {
	return all
}

// instance is the instance name of a member's client.
func (p deployment) instance(name string) string {
	return fmt.Sprintf("%s-%s-%d", p.Group, name, os.Getpid())
}

// join adds a member that runs h for every message of the environment's topic.
func (s *testEnv) join(o listener.Options, h listener.Handler) *member {
	s.t.Helper()
	return s.joinWith(o, func(m *member) error { return s.subscribe(m, s.Topic, h) })
}

// joinWith adds a member whose subscriptions are its own affair. It leaves when
// the test ends.
func (s *testEnv) joinWith(o listener.Options, subscribe func(*member) error, more ...consumer.Option) *member {
	s.t.Helper()
	s.members++
	o.Guard.Observer = &s.recorder
	m, err := newMember(s.deployment, fmt.Sprintf("member%d", s.members), s.records, o, subscribe, more...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { s.leave(m) })
	return m
}

// subscribe has m run h for the messages of topic and the recorder see them.
func (s *testEnv) subscribe(m *member, topic string, h listener.Handler) error {
	return pushtest.SubscribeWrapped(m.client, topic, m.Each(s.counted(m.name, h)), func(cb listener.Callback) listener.Callback {
		return s.watching(m.name, cb)
	})
}

// leave drains m, once.
func (s *testEnv) leave(m *member) {
	s.t.Helper()
	if m.left {
		return
	}
	if err := m.drain(); err != nil {
		s.t.Errorf("%s leaves: %v", m.name, err)
	}
}

// drain waits for the member's handlers and stops its client.
func (m *member) drain() error {
	m.left = true
	pushtest.DisableRacyShutdown(m.client)
	return drainAndStop(m, m.client)
}

// failingFirst fails the first runs of every message.
func failingFirst(times int) listener.Handler {
	var mu sync.Mutex
	runs := map[string]int{} // its own count: the recorder may be ahead when equal bodies run concurrently
	return func(_ context.Context, m *primitive.MessageExt) error {
		mu.Lock()
		defer mu.Unlock()
		if runs[string(m.Body)]++; runs[string(m.Body)] <= times {
			return errBoom
		}
		return nil
	}
}
