package push

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

const (
	// lockInterval is the time between two checks of the locks, and the timeout of each request.
	lockInterval = time.Second
	// lockExpiry is how long a broker keeps a lock that is not renewed.
	lockExpiry = time.Minute
	// assignmentExpiry ends an assignment that no rebalance has repeated, as after Unsubscribe. The client rebalances
	// every 20 seconds.
	assignmentExpiry = 25 * time.Second
	// lateCallback is how long after a rebalance the client may still start a callback for a queue that it has lost.
	lateCallback = 200 * time.Millisecond
)

// queueLocks moves the broker's queue locks between the members of an orderly group. It unlocks a lost queue once its
// callback has returned. It also keeps requesting the lock of a newly assigned queue, and starts a rebalance when it
// gets one. It does nothing while the client consumes exactly its assigned queues. Otherwise it sends at most two
// requests to each broker, and starts at most one rebalance for each, per second. It is safe for concurrent use.
//
// Client bug: the client never unlocks a queue that it has lost, and requests a missing lock only every 20 seconds
// (apache/rocketmq-client-go#1220, TestClientKeepsTheLockOfALostQueue).
type queueLocks struct {
	brokers rmq.GroupClient
	release func(primitive.MessageQueue) bool // see Factory.ReleaseQueue

	mu     sync.Mutex // guards queues and its values
	queues map[primitive.MessageQueue]*queueLock
}

// queueLock is the state of a queue whose lock the consumer holds or needs.
type queueLock struct {
	neededUntil time.Time
	unlocking   bool // an unlock request is in flight
}

func newQueueLocks(brokers rmq.GroupClient, release func(primitive.MessageQueue) bool) *queueLocks {
	brokers.Timeout = lockInterval
	return &queueLocks{brokers: brokers.Pooled(), release: release, queues: map[primitive.MessageQueue]*queueLock{}}
}

// assign records the queues of a topic that a rebalance gives to this consumer. It returns them without those that are
// being unlocked, because that request could overtake the client's own lock request.
func (l *queueLocks) assign(topic string, own []*primitive.MessageQueue) []*primitive.MessageQueue {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	for q, lock := range l.queues {
		if q.Topic == topic && lock.neededUntil.Sub(now) > lateCallback {
			lock.neededUntil = now.Add(lateCallback)
		}
	}
	for _, q := range own {
		if l.queues[*q] == nil {
			l.queues[*q] = new(queueLock)
		}
		l.queues[*q].neededUntil = now.Add(assignmentExpiry)
	}
	return slices.DeleteFunc(own, func(q *primitive.MessageQueue) bool { return l.queues[*q].unlocking })
}

// run checks the locks until ctx ends, which must be after the client's Shutdown. It then unlocks all queues, because
// the client unlocks only those in its table, and may lock one of them again while it stops.
func (l *queueLocks) run(ctx context.Context, c *rebalancer) {
	defer l.brokers.Pool.Close()
	for sleep.For(ctx, lockInterval) {
		l.check(c, false)
	}
	l.check(c, true)
}

// check sends the pending requests. A shutdown does not cancel them, because the broker could still grant a lock after
// the final unlock.
func (l *queueLocks) check(c *rebalancer, stopping bool) {
	lost, missing := l.pending(c, stopping)
	var requests sync.WaitGroup
	for broker, queues := range lost {
		requests.Go(func() {
			err := l.brokers.Unlock(context.Background(), c.masterOf(broker), c.id, queues)
			l.endUnlock(queues, err)
		})
	}
	for broker, queues := range missing {
		requests.Go(func() {
			// The next check repeats a failed request, and the monitor reports a broker that does not respond.
			if locked, _ := l.brokers.Lock(context.Background(), c.masterOf(broker), c.id, queues); len(locked) > 0 {
				c.rebalance()
			}
		})
	}
	requests.Wait()
}

// pending returns the queues to unlock and the queues to lock, by broker name. Call endUnlock for the former.
func (l *queueLocks) pending(c *rebalancer, stopping bool) (lost, missing map[string][]primitive.MessageQueue) {
	lost = map[string][]primitive.MessageQueue{}
	missing = map[string][]primitive.MessageQueue{}
	l.mu.Lock()
	defer l.mu.Unlock()
	for q, lock := range l.queues {
		if !stopping && c.consumes(q) {
			continue
		}
		if !stopping && time.Now().Before(lock.neededUntil) {
			missing[q.BrokerName] = append(missing[q.BrokerName], q)
			continue
		}
		lock.unlocking = l.release(q)
		if lock.unlocking {
			lost[q.BrokerName] = append(lost[q.BrokerName], q)
		}
	}
	return lost, missing
}

// endUnlock forgets the unlocked queues, unless a rebalance has given them back. After an error it keeps them for the
// next check, until their locks have expired.
func (l *queueLocks) endUnlock(queues []primitive.MessageQueue, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, q := range queues {
		lock := l.queues[q]
		lock.unlocking = false
		unneeded := time.Since(lock.neededUntil)
		if (err == nil && unneeded >= 0) || unneeded > lockExpiry {
			delete(l.queues, q)
		}
	}
}
