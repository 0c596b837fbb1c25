package kafkalistener

import (
	"context"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// heldItems are the records of a paused topic that would otherwise be ready. They count as neither running nor
// blocking, so a revoke does not wait for them.
type heldItems struct{ untried, tried queue }

// keepPaused keeps a record whose topic is paused. With OrderNone, a retry is published again with the same count,
// because it would block the retries of the other topics.
func (r *run) keepPaused(paused *consumer.Item[*item]) {
	it := paused.Source
	it.tried = paused.Tried
	paused.Report(false)
	topic := it.record.Topic
	switch delay := consumer.RequestedDelay(&paused.Result); {
	case r.options.Order == OrderNone && (topic != it.partition.topic || delay > 0):
		delay = r.consumer.RetryDelay(paused, it.size)
		go r.forward(it, retryRecord(it.record, r.group, r.options.RetryTopic, it.retries, delay), nil)
	case delay > 0:
		r.scheduler.retryAfter(it, delay)
	case r.scheduler.hold(it):
		go r.watchPause(topic)
	}
}

// probeStart is how long watchPause gives a record to become the probe, before it offers the next one.
const probeStart = 5 * time.Millisecond

// watchPause offers a held record whenever a probe is due, and makes all of them ready when the topic resumes.
func (r *run) watchPause(topic string) {
	pauses := r.consumer.Pauses
	ctx := context.Background() // The drain ends the wait.
	for pauses.Wait(ctx, topic, !r.scheduler.holdsUntried(topic)) {
		if !r.scheduler.unhold(topic, !pauses.IsPaused(topic)) {
			return
		}
		select {
		case <-time.After(probeStart):
		case <-r.drained:
		}
	}
}

// watchPartitions resumes partitions after their topic's pause, until the drain ends. watchPause is not enough, because
// no record is held if they all wait behind a retry.
func (r *run) watchPartitions() {
	for {
		select {
		case <-time.After(time.Second):
		case <-r.drained:
			return
		}
		r.scheduler.mu.Lock()
		r.scheduler.resumeAllWithRoom()
		r.scheduler.mu.Unlock()
	}
}

// hold keeps a record until unhold is called. It returns true if the caller must start watchPause for the topic.
func (s *scheduler) hold(it *item) (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := it.partition
	defer s.itemStopped(p)
	it.dropHead()
	if p.idle != nil {
		return false
	}
	held := s.held[it.record.Topic]
	first = held == nil
	if first {
		held = new(heldItems)
		s.held[it.record.Topic] = held
	}
	if it.tried {
		held.tried.push(it)
		p.probed += itemBytes + it.size
		s.resumeIfRoom(p)
	} else {
		held.untried.push(it)
	}
	return first
}

func (s *scheduler) holdsUntried(topic string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held[topic].untried.size() > 0
}

// unhold makes all held records of a topic ready, or else one that is preferably untried. It reports whether any are
// left.
func (s *scheduler) unhold(topic string, all bool) (left bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	held := s.held[topic]
	var ready []*item
	switch {
	case all:
		ready = slices.Concat(held.tried.items, held.untried.items)
		*held = heldItems{}
	case held.untried.size() > 0:
		ready = append(ready, held.untried.pop())
	case held.tried.size() > 0:
		ready = append(ready, held.tried.pop())
	}
	for _, it := range ready {
		if it.tried {
			it.partition.probed -= itemBytes + it.size
		}
	}
	s.ready.items = append(ready, s.ready.items...)
	s.wake.Signal()
	left = held.untried.size()+held.tried.size() > 0
	if !left {
		delete(s.held, topic)
		s.resumeAllWithRoom()
	}
	return left
}

// holdsEnough reports whether a partition of a paused topic has at least 1/divisor of its reserved share. It gets no
// more than that share, so that the rest of the buffer stays free for other topics. Records that have been tried
// do not count, or those that always fail would keep a healthy one from being fetched.
func (s *scheduler) holdsEnough(p *partition, divisor int64) bool {
	return s.isPaused(p.topic) && p.bytes-p.probed >= s.buffer.reservedShare(len(s.partitions))/divisor
}

// dropHeld discards the held records of a revoked partition.
func (s *scheduler) dropHeld(p *partition) {
	isRevoked := func(it *item) bool { return it.partition == p }
	for _, held := range s.held {
		held.untried.items = slices.DeleteFunc(held.untried.items, isRevoked)
		held.tried.items = slices.DeleteFunc(held.tried.items, isRevoked)
	}
}
