package push

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
)

// locker runs the queueLocks of a member that has been assigned 100 queues, and consumes none of them yet.
type locker struct {
	*member
	locks   *queueLocks
	client  *rebalancer
	running atomic.Bool // every queue has a running callback
	stop    func()

	cancel          context.CancelFunc
	cancelInRequest atomic.Bool
}

func (l *locker) FindBrokerAddrByName(string) string {
	if l.cancelInRequest.Load() {
		l.cancel()
	}
	return l.broker.address
}

func withLocker(t *testing.T, test func(*locker)) {
	withMember(t, func(t *testing.T, m *member) {
		l := &locker{member: m}
		l.client = &rebalancer{routes: l, processQueues: new(sync.Map), requested: make(chan struct{}, 1)}
		l.locks = newQueueLocks(m.brokers, func(primitive.MessageQueue) bool { return !l.running.Load() })
		l.locks.brokers.Timeout = wait.Limit // Even under synctest, a dial times out in real time.
		l.assign(100)
		ctx, cancel := context.WithCancel(t.Context())
		l.cancel = cancel
		var running sync.WaitGroup
		running.Go(func() { l.locks.run(ctx, l.client) })
		l.stop = func() {
			cancel()
			running.Wait()
		}
		defer l.stop()
		synctest.Wait()
		test(l)
	})
}

// assign runs a rebalance that gives n queues to the member, and returns those that the client gets.
func (l *locker) assign(n int) []*primitive.MessageQueue {
	var own []*primitive.MessageQueue
	for id := range n {
		own = append(own, &primitive.MessageQueue{Topic: ordersTopic, BrokerName: "a", QueueId: id})
	}
	return l.locks.assign(ordersTopic, own)
}

func (l *locker) consumeAll() {
	for _, q := range l.assign(100) {
		l.client.processQueues.Store(*q, nil)
	}
}

// wantRequests lets d pass, and checks how many requests the broker has received.
func (l *locker) wantRequests(d time.Duration, locks, unlocks int) {
	l.t.Helper()
	advance(d)
	wantEqual(l.t, "the lock requests", len(l.broker.received(remoting.LockQueues, "bname")), locks)
	wantEqual(l.t, "the unlock requests", len(l.broker.received(remoting.UnlockQueues, "bname")), unlocks)
}

func TestQueueLocks(t *testing.T) {
	for name, test := range map[string]func(*locker){
		"missing locks cost one request per second, and a rebalance only when one is granted": func(l *locker) {
			l.broker.respondWith(remoting.LockQueues, remoting.SystemError)
			l.wantRequests(10*time.Second, 10, 0)
			wantEqual(l.t, "the rebalances", len(l.client.requested), 0)
			l.broker.respondWith(remoting.LockQueues, remoting.Success)
			l.wantRequests(time.Second, 1, 0)
			wantEqual(l.t, "the rebalances", len(l.client.requested), 1)
		},
		"consumed queues cost no request": func(l *locker) {
			l.consumeAll()
			l.wantRequests(2*time.Minute, 0, 0)
		},
		"a lost queue stays locked until the client has dropped it and its callback has returned": func(l *locker) {
			l.consumeAll()
			l.assign(0)
			l.wantRequests(10*time.Second, 0, 0)
			l.running.Store(true)
			l.client.processQueues.Clear()
			l.wantRequests(10*time.Second, 0, 0)
			l.running.Store(false)
			l.wantRequests(2*time.Minute, 0, 1)
		},
		"a queue that was lost a moment ago stays locked for a late callback": func(l *locker) {
			advance(time.Second - time.Millisecond)
			l.assign(0)
			l.wantRequests(time.Millisecond, 1, 0)
			l.wantRequests(time.Second, 0, 1)
		},
		"a failed unlock is repeated until the lock has expired": func(l *locker) {
			l.broker.respondWith(remoting.UnlockQueues, remoting.SystemError)
			l.assign(0)
			l.wantRequests(2*time.Minute, 0, 61)
		},
		"the queues of an ended subscription are unlocked": func(l *locker) {
			l.wantRequests(2*time.Minute, 24, 1)
		},
		"a queue that comes back during its unlock is locked afterwards": func(l *locker) {
			lost, _ := l.locks.pending(l.client, true)
			wantEqual(l.t, "the queues during the unlock", len(l.assign(1)), 0)
			l.locks.endUnlock(lost["a"], nil)
			wantEqual(l.t, "the queues after the unlock", len(l.assign(1)), 1)
		},
		"a shutdown unlocks the queues that the client has not started": func(l *locker) {
			l.stop()
			l.wantRequests(0, 0, 1)
		},
		"a shutdown during a lock request unlocks the queues afterwards": func(l *locker) {
			l.cancelInRequest.Store(true)
			l.wantRequests(time.Second, 1, 1)
		},
		"a shutdown unlocks the queues that the client has consumed": func(l *locker) {
			l.consumeAll()
			l.stop()
			l.wantRequests(0, 0, 1)
		},
	} {
		t.Run(name, func(t *testing.T) { withLocker(t, test) })
	}
}
