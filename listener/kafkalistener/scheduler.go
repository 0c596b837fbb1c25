package kafkalistener

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// maxPartitionBytes is how many bytes of pending records a partition may hold in memory before fetching is paused.
const maxPartitionBytes = 16 << 20

// scheduler holds fetched records until they are handled or sent to the retry or dead-letter topic. It decides which
// record runs next, and tracks the offset up to which each partition can be committed.
type scheduler struct {
	order    Order
	window   int
	parallel int // how many items may run at once

	mu         sync.Mutex // guards the fields below, and the fields of partitions and items
	wake       sync.Cond  // signalled when an item is ready, a worker is free, or the scheduler is closed
	needMore   sync.Cond  // signalled when fewer than maxReady items are ready
	ready      queue
	partitions map[topicPartition]*partition
	running    int // the number of items that occupy a worker
	closed     bool
}

type topicPartition struct {
	topic     string
	partition int32
}

func newScheduler(o Options) *scheduler {
	s := &scheduler{order: o.Order, window: o.Window, parallel: o.Parallel, partitions: map[topicPartition]*partition{}}
	s.wake.L = &s.mu
	s.needMore.L = &s.mu
	return s
}

// add queues newly fetched records of a partition. It never blocks: when the partition holds too many records, add
// pauses its fetches.
func (s *scheduler) add(client *kgo.Client, at topicPartition, items []item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	p := s.partitions[at]
	if p == nil {
		p = &partition{topicPartition: at, client: client, last: map[string]*item{}}
		s.partitions[at] = p
	}
	for i := range items {
		it := &items[i]
		it.partition = p
		p.window.push(it)
		if !it.finished {
			it.size = recordSize(it.record)
			p.bytes += it.size
			s.enqueue(it)
		}
	}
	p.markFinished()
	if !p.paused && (p.window.size() >= s.window || p.bytes >= maxPartitionBytes) {
		p.paused = true
		p.client.PauseFetchPartitions(p.asMap())
	}
}

// enqueue queues a record for the workers, or behind the previous record of its key or partition if order matters.
func (s *scheduler) enqueue(it *item) {
	p := it.partition
	switch {
	case s.order == OrderPartition:
		it.ordered = true
	case s.order == OrderKey && it.record.Key != nil:
		it.ordered = true
		it.key = string(it.record.Key)
	}
	if it.ordered {
		before := p.last[it.key]
		p.last[it.key] = it
		if before != nil {
			before.next = it
			return
		}
	}
	s.start(it)
}

// start queues a record for the workers, after its retry delay if it has one.
func (s *scheduler) start(it *item) {
	if it.pause > 0 {
		s.startAfter(it, it.pause)
		it.pause = 0
		return
	}
	s.ready.push(it)
	s.wake.Signal()
}

func (s *scheduler) startAfter(it *item, d time.Duration) {
	endPause := func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if it.timer != nil {
			it.timer.Stop()
			it.timer = nil
			s.start(it)
		}
	}
	it.timer = time.AfterFunc(d, endPause)
	it.head.Pause(d, endPause)
}

// maxReady is how many records may wait for a worker before polling stops. Partitions are not paused at this limit,
// because resuming them takes seconds.
const maxReady = 2000

// waitForRoom blocks until fewer than maxReady items are waiting for a worker, or ctx ends.
func (s *scheduler) waitForRoom(ctx context.Context) {
	defer context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.needMore.Broadcast()
	})()
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.ready.size() >= maxReady && ctx.Err() == nil {
		s.needMore.Wait()
	}
}

// take blocks until items are ready and a worker is free, and returns up to limit items. It returns nil when the
// scheduler is closed.
func (s *scheduler) take(limit int) (items []*item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.closed {
		for len(items) < limit && s.running < s.parallel && s.ready.size() > 0 {
			if it := s.ready.pop(); it.partition.idle == nil { // skips revoked partitions
				it.partition.running++
				s.running++
				items = append(items, it)
			}
		}
		if s.ready.size() < maxReady {
			s.needMore.Signal()
		}
		if len(items) > 0 {
			return items
		}
		s.wake.Wait()
	}
	return nil
}

// releaseWorker frees the worker of an item whose handler has returned. The caller must still call retryAfter or
// finish for that item.
func (s *scheduler) releaseWorker() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	s.wake.Signal()
}

// retryAfter schedules an item to run again after a delay, unless its partition was revoked.
func (s *scheduler) retryAfter(it *item, d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if it.partition.idle == nil && !s.closed {
		s.startAfter(it, max(d, 1))
	} else {
		it.dropHead()
	}
	it.partition.itemStopped()
}

// finish is called when a record needs no more handling here. It advances the offset to commit, and starts the
// record that was waiting for this one to keep the order.
func (s *scheduler) finish(it *item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := it.partition
	it.finished = true
	it.record = nil
	it.head.Finish()
	it.head = nil
	p.bytes -= it.size
	if it.next != nil {
		s.start(it.next)
		it.next = nil
	} else if it.ordered {
		delete(p.last, it.key)
	}
	p.markFinished()
	if p.paused && p.idle == nil && p.window.size() <= s.window/2 && p.bytes <= maxPartitionBytes/2 {
		p.paused = false
		p.client.ResumeFetchPartitions(p.asMap())
	}
	p.itemStopped()
}
