package kafka_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
)

func TestStartJoinsTheGroupAndCloseDrains(t *testing.T) {
	onEach(t, 1, func(r *fixture) {
		l, err := kafkalistener.New(r.group, r.store, kafkalistener.Options{Key: body})
		if err != nil {
			r.Fatal(err)
		}
		if l.Start(r.Context(), r.kafka...) == nil {
			r.Fatal("Start succeeded without a topic")
		}
		started := make(chan struct{})
		markStarted := sync.OnceFunc(func() { close(started) })
		var finished atomic.Bool
		err = l.Subscribe(r.orders, func(ctx context.Context, _ *kgo.Record) error {
			markStarted()
			time.Sleep(time.Second) // This is the handler's work. Under fake time, Close always comes before its end.
			finished.Store(ctx.Err() == nil)
			return nil
		})
		if err != nil {
			r.Fatal(err)
		}
		r.send("a:1")
		if err := l.Start(r.Context(), r.kafka...); err != nil {
			r.Fatal(err)
		}
		<-started
		if err := l.Close(); err != nil || !finished.Load() {
			r.Errorf("got %v and finished = %t, want nil and true", err, finished.Load())
		}
	})
}

func TestAStopGivesUpOnASilentKafka(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"listener", "transform"} {
		// Kafka goes silent at the first request of this type.
		for _, from := range []kmsg.Key{kmsg.JoinGroup, kmsg.Heartbeat, kmsg.Produce} {
			t.Run(kind+" "+from.Name(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var cluster *kfake.Cluster
					r := newFakeFixture(t, 1, func(c *kfake.Cluster) { cluster = c })
					r.must(cluster.CreateTopic(r.group+"-dead", 1, nil))
					r.send("a")
					ctx, stop := context.WithCancel(t.Context())
					var silent atomic.Bool
					defer silent.Store(false)
					cluster.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
						cluster.KeepControl()
						if request.Key() == int16(from) && ctx.Err() == nil {
							silent.Store(true)
						}
						return nil, nil, silent.Load()
					})
					ended := make(chan error, 1)
					go func() { ended <- r.runUntil(ctx, kind) }()
					r.eventually("Kafka is silent", silent.Load)
					time.Sleep(6 * time.Second) // An automatic commit is waiting, too.
					stop()
					r.eventuallyIn(45*time.Second, "Run returns", func() bool { return len(ended) > 0 })
					time.Sleep(5 * time.Second) // A dead letter that the drain has abandoned is tried once more.
				})
			})
		}
	}
}

func TestTheUsersClientContextEndsRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := newFakeFixture(t, 1).runUntil(t.Context(), "listener", kgo.WithContext(ctx))
		if !errors.Is(err, kgo.ErrClientClosed) {
			t.Errorf("got %v, want ErrClientClosed", err)
		}
	})
}

// Kafka is healthy, but the rebalance outlasts the stop, as when it waits for a member that was killed.
func TestAStopDuringALongRebalanceLeavesTheGroup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var cluster *kfake.Cluster
		r := newFakeFixture(t, 1, func(c *kfake.Cluster) { cluster = c })
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- r.runUntil(ctx, "listener") }()
		members := func() int {
			groups, err := kadm.NewClient(r.client).DescribeGroups(t.Context(), r.group)
			r.must(err)
			return len(groups[r.group].Members)
		}
		time.Sleep(10 * time.Second)
		var rejoined atomic.Bool
		cluster.ControlKey(int16(kmsg.Heartbeat), func(request kmsg.Request) (kmsg.Response, error, bool) {
			response := request.ResponseKind().(*kmsg.HeartbeatResponse)
			response.ErrorCode = kerr.RebalanceInProgress.Code
			return response, nil, true
		})
		cluster.ControlKey(int16(kmsg.JoinGroup), func(kmsg.Request) (kmsg.Response, error, bool) {
			rejoined.Store(true)
			return nil, nil, true
		})
		r.eventually("the member waits for the rebalance", rejoined.Load)
		before := members()
		stop()
		r.must(<-ended)
		if after := members(); before != 1 || after != 0 {
			t.Errorf("got %d members before the stop and %d after it, want 1 and 0", before, after)
		}
	})
}
