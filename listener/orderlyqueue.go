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
	first    *primitive.MessageExt // identifies the unfinished batch by its first message; nil if there is none
	finished int                   // how many messages of that batch are finished
	head     head

	blockedSince time.Time // when the head was first delivered; zero if there is none
	leftAt       time.Time // when the latest callback returned; zero while one runs
}

// head is the first unfinished message of a queue.
type head struct {
	batch     *core.Batch[*primitive.MessageExt] // a batch of only this message; nil before its first delivery
	action    core.Action                        // what to do next, as decided after its latest delivery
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
		q.first = first
		q.finished = 0
		q.head = head{}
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

// Gauges returns the longest time for which any queue has been blocked by its current message. The client does not
// report that it has lost a queue, so a queue that has had no callback for twice maxQueueWait is left out.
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
