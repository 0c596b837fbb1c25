package listener

import (
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// orderedQueues has the state that the orderly listener keeps between the callbacks of each queue.
type orderedQueues struct {
	mu     sync.Mutex // guards byName, and the fields blockedSince and leftAt of its queues
	byName map[primitive.MessageQueue]*orderedQueue
}

// orderedQueue is the state of one queue. The client runs one callback of a queue at a time.
type orderedQueue struct {
	first    *primitive.MessageExt // of the unfinished batch, or nil; after a suspension it is the same pointer
	finished int                   // how many messages of that batch are finished
	head     head

	blockedSince time.Time // when the head was first delivered; zero if there is none
	leftAt       time.Time // when the latest callback returned; zero while one runs
}

// head is the first unfinished message of a queue.
type head struct {
	batch     *core.Batch[*primitive.MessageExt] // has this message only; nil before its first delivery
	action    core.Action                        // what its latest delivery asked for
	due       time.Time                          // when its pause ends
	failures  int
	published bool // it is in the dead-letter queue, but the store may not know that yet
	logged    bool
}

// enter returns the state of a queue for a callback whose batch begins with first. Call leave afterwards.
func (s *orderedQueues) enter(name primitive.MessageQueue, first *primitive.MessageExt) *orderedQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.byName[name]
	if q == nil {
		q = new(orderedQueue)
		s.byName[name] = q
	}
	if q.first != first {
		q.first, q.finished, q.head = first, 0, head{}
	}
	if q.head.batch == nil {
		q.blockedSince = time.Now()
	}
	q.leftAt = time.Time{}
	return q
}

func (s *orderedQueues) leave(q *orderedQueue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q.leftAt = time.Now()
	if q.head.batch == nil {
		q.blockedSince = time.Time{}
	}
}

// Gauges returns how long the slowest queue has been at one message. The client does not tell when it loses a queue,
// so a queue is left out when its next callback is overdue.
func (s *orderedQueues) Gauges() []store.Gauge {
	s.mu.Lock()
	defer s.mu.Unlock()
	var longest time.Duration
	for _, q := range s.byName {
		lost := !q.leftAt.IsZero() && time.Since(q.leftAt) > 2*maxQueueWait
		if !lost && !q.blockedSince.IsZero() {
			longest = max(longest, time.Since(q.blockedSince))
		}
	}
	return []store.Gauge{{
		Name: "queue_blocked_seconds", Help: "The longest time for which one message has been holding up its queue.",
		Value: longest.Seconds(),
	}}
}
