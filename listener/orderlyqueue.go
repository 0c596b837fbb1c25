package listener

import (
	"slices"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

// orderedQueues holds the state that the orderly listener keeps between the callbacks of each queue.
type orderedQueues struct {
	mu     sync.Mutex // guards byName, and inUse and failing of each queue
	byName map[primitive.MessageQueue]*orderedQueue
}

// orderedQueue is the state of one queue. Only the callback between enter and leave uses it.
type orderedQueue struct {
	inUse     bool
	temporary bool // the state is dropped when its callback ends

	// failing counts the failures of the latest message that was retried. The count is kept outside head, because
	// middleware may split a message, and a part that succeeds would reset it.
	failing struct {
		offsetID string
		failures int
	}

	started  []*primitive.MessageExt // the finished messages of the current batch, and then its head
	finished int                     // how many messages of that batch are finished
	head     head
	early    *core.Batch[*primitive.MessageExt] // the next message to deliver, if it was claimed early
}

// head is the first unfinished message of a queue.
type head struct {
	*core.Head // nil before its first delivery

	batch     *core.Batch[*primitive.MessageExt] // a batch of only this message
	body      []byte                             // its body, as middleware passed it on
	action    core.Action                        // what to do next, as decided after its latest delivery
	due       time.Time                          // when its delay ends
	deadEvent *core.DeadEvent                    // nil unless action is DeadLetter
	failures  int
	published bool // it is in the dead-letter queue, but the store may not know that yet
	logged    bool

	notStarted int // see core.NextAction

	next      *primitive.MessageExt              // the following message of the queue; nil if it is not known
	nextBatch *core.Batch[*primitive.MessageExt] // that message with its early claim, once the handler has succeeded
}

// pulledBacklog finds a queue's later messages in the client's pulls.
type pulledBacklog struct {
	consumer *push.Consumer // nil if a framework has created the consumer
}

// WaitsFor implements [core.Backlog].
func (b pulledBacklog) WaitsFor(p core.Position) bool {
	q := primitive.MessageQueue{Topic: p.Topic, BrokerName: p.Broker, QueueId: p.Queue}
	return b.consumer == nil || !b.consumer.IsLast(q, p.Offset)
}

// enter returns the state of a queue for a callback. Call leave afterwards.
//
// The client runs one callback of a queue at a time, but middleware can start more. Those get their own state, and
// only the records keep them from running a key twice.
func (s *orderedQueues) enter(name primitive.MessageQueue) *orderedQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.byName[name]
	if q == nil {
		q = new(orderedQueue)
		s.byName[name] = q
	}
	if q.inUse {
		return &orderedQueue{temporary: true}
	}
	q.inUse = true
	q.head.ExpireAt(time.Time{})
	return q
}

// leave ends a callback. A framework's consumer does not report that it has lost a queue, so a queue that gets no
// callback for twice maxQueueWait no longer counts as blocked.
func (s *orderedQueues) leave(q *orderedQueue) {
	if q.temporary {
		q.reset()
		return
	}
	q.head.ExpireAt(time.Now().Add(2 * maxQueueWait))
	s.mu.Lock()
	defer s.mu.Unlock()
	q.inUse = false
}

// release stops reporting a lost queue as blocked, because its next owner will do that. It returns false, and does
// nothing, while a callback of the queue is running.
func (s *orderedQueues) release(name primitive.MessageQueue) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.byName[name]
	if q == nil {
		return true
	}
	if q.inUse {
		return false
	}
	q.head.ExpireAt(time.Now())
	return true
}

// noteFailures remembers how many times a queue's head has failed. m is its message.
func (s *orderedQueues) noteFailures(q *orderedQueue, m *primitive.MessageExt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q.failing.offsetID = m.OffsetMsgId
	q.failing.failures = q.head.failures
}

// failuresOf returns how many times a message has failed in this process, as long as it blocks its queue.
func (s *orderedQueues) failuresOf(m *primitive.MessageExt) int {
	if m.Queue == nil || m.OffsetMsgId == "" {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if q := s.byName[*m.Queue]; q != nil && q.failing.offsetID == m.OffsetMsgId {
		return q.failing.failures
	}
	return 0
}

// continues reports whether msgs is the batch that the state belongs to. It is not if the client has pulled the queue
// again, or if middleware passes on different messages than before.
func (q *orderedQueue) continues(msgs []*primitive.MessageExt) bool {
	return len(msgs) > q.finished && len(msgs) >= len(q.started) && slices.Equal(msgs[:len(q.started)], q.started)
}

// reset forgets the current batch.
func (q *orderedQueue) reset() {
	q.head.deadEvent.Report(false)
	q.head.Drop()
	q.head = head{}
	q.started = slices.Delete(q.started, 0, len(q.started))
	q.finished = 0
}
