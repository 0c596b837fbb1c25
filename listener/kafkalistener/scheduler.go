package kafkalistener

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// scheduler holds fetched records until they are handled or sent to the retry or dead-letter topic. It decides which
// record runs next, and tracks the offset up to which each partition can be committed.
type scheduler struct {
	order    Order
	window   int
	parallel int // how many items may run concurrently
	pace     consumer.Pace
	isPaused func(topic string) bool

	mu         sync.Mutex // guards the fields below, and the fields of partitions and items
	wake       sync.Cond  // signaled when an item is ready, a worker is free, or the scheduler is closed
	needMore   sync.Cond  // signaled when hasRoom becomes true
	allBusy    sync.Cond  // signaled when shouldClaimAhead may have become true, or the scheduler is closed
	ready      queue
	claimed    []claimedItem // items that were ready, and wait for a worker with an early claim
	ahead      int           // the number of those items, and of the items whose early claim is in flight
	held       map[heldQueue][]heldItem
	buffer     buffer
	partitions map[topicPartition]*partition
	running    int // the number of items that occupy a worker
	closed     bool
}

type topicPartition struct {
	topic     string
	partition int32
}

func newScheduler(o Options, isPaused func(topic string) bool) *scheduler {
	s := &scheduler{order: o.Order, window: o.Window, parallel: o.Parallel, partitions: map[topicPartition]*partition{}}
	s.isPaused = isPaused
	s.held = map[heldQueue][]heldItem{}
	s.buffer.limit = int64(o.BufferMB) << 20
	s.wake.L = &s.mu
	s.needMore.L = &s.mu
	s.allBusy.L = &s.mu
	s.pace.Handlers = o.Parallel
	return s
}

// assign gives newly assigned partitions their share of the buffer, before they have any records.
func (s *scheduler) assign(client *kgo.Client, added map[string][]int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for topic, partitions := range added {
		for _, n := range partitions {
			s.partition(client, topicPartition{topic, n})
		}
	}
}

// partition returns the state of a partition, and creates it if this client has none.
func (s *scheduler) partition(client *kgo.Client, at topicPartition) *partition {
	p := s.partitions[at]
	if p == nil || p.client != client {
		p = &partition{topicPartition: at, client: client, last: map[string]*item{}}
		s.partitions[at] = p
	}
	return p
}

// reserve counts a fetched record against the buffer, and pauses its partition if it has used up its share. It reports
// whether the buffer has room for more. The caller must pass the item to add before it allows a rebalance.
func (s *scheduler) reserve(client *kgo.Client, at topicPartition, it *item) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.partition(client, at)
	it.partition = p
	if p.finished.take(it.offset, it.epoch) && !it.recheck {
		it.finished = true
		it.record = nil
		it.size = 0
	}
	p.bytes += itemBytes + it.size
	s.buffer.used += itemBytes + it.size
	if p.bytes >= s.buffer.pauseAt(len(s.partitions)) || s.holdsEnough(p, 1) {
		p.pause()
	}
	return !s.buffer.full()
}

// add queues reserved records. It never blocks: when a partition holds too many records, add pauses its fetches.
func (s *scheduler) add(items []*item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, it := range items {
		p := it.partition
		p.window.push(it)
		if p.paused || p.window.size() >= s.window { // reserve may have paused it while its window was empty.
			p.pause()
		}
		if it.finished {
			s.free(p, p.markFinished())
		} else {
			s.enqueue(it)
		}
	}
}

// free returns bytes of a partition to the buffer, and resumes the partitions that have room now.
func (s *scheduler) free(p *partition, bytes int64) {
	p.bytes -= bytes
	before := s.buffer.resumeAt(len(s.partitions))
	s.buffer.used -= bytes
	s.resumeIfRoom(p)
	if s.buffer.resumeAt(len(s.partitions)) > before {
		s.resumeAllWithRoom()
	}
}

func (s *scheduler) resumeAllWithRoom() {
	for _, p := range s.partitions {
		s.resumeIfRoom(p)
	}
}

func (s *scheduler) resumeIfRoom(p *partition) {
	if p.paused && p.window.size() <= s.window/2 && p.bytes <= s.buffer.resumeAt(len(s.partitions)) &&
		!s.holdsEnough(p, 2) {
		p.resume()
	}
}

// partitionRoom returns how many bytes a partition can buffer when it is resumed.
func (s *scheduler) partitionRoom() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.buffer.resumeAt(len(s.partitions))
}

// enqueue queues a record for the workers, or behind the previous record of its key or partition if order matters.
func (s *scheduler) enqueue(it *item) {
	p := it.partition
	it.key, it.ordered = s.order.groupOf(it.record)
	isReplay := it.record.Topic != p.topic
	if isReplay && it.ordered && it.key == "" { // It waits only for the replays from its original partition.
		it.key = fmt.Sprint(it.record.Partition, "@", it.record.Topic)
	}
	if it.ordered {
		before := p.last[it.key]
		p.last[it.key] = it
		if before != nil {
			before.next = it
			before.followed.Store(true)
			return
		}
	}
	s.start(it)
}

// start queues a record for the workers, after its retry delay if it has one.
func (s *scheduler) start(it *item) {
	if it.delay > 0 {
		s.startAfter(it, it.delay)
		it.delay = 0
		return
	}
	s.ready.push(it)
	s.wake.Signal()
}

func (s *scheduler) startAfter(it *item, d time.Duration) {
	endDelay := func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if it.timer != nil {
			it.timer.Stop()
			it.timer = nil
			s.start(it)
		}
	}
	it.timer = time.AfterFunc(d, endDelay)
	it.head.StartDelay(d, endDelay)
}

// maxReady is how many records may wait for a worker before polling stops. Partitions are not paused at this limit,
// because resuming them takes seconds.
const maxReady = 2000

// hasRoom reports whether polling may continue. A full buffer stops it only while the workers have other records to
// take. Otherwise records that are larger than their blocked partitions' shares would stop the healthy partitions.
func (s *scheduler) hasRoom() bool {
	return s.ready.size() == 0 || (s.ready.size() < maxReady && !s.buffer.full())
}

func (s *scheduler) waitForRoom(ctx context.Context) {
	defer context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.needMore.Broadcast()
	})()
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.hasRoom() && ctx.Err() == nil {
		s.needMore.Wait()
	}
}

// take blocks until items are ready and a worker is free, and returns up to limit items. It returns nil when the
// scheduler is closed.
func (s *scheduler) take(limit int) (items []*item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.closed {
		for len(items) < limit && s.running < s.parallel && len(s.claimed)+s.ready.size() > 0 {
			it := s.popClaimed()
			if it == nil {
				it = s.popReady()
			}
			if it != nil {
				s.running++
				items = append(items, it)
			}
		}
		if s.shouldClaimAhead() {
			s.allBusy.Signal()
		}
		if s.hasRoom() {
			s.needMore.Signal()
		}
		if len(items) > 0 {
			return items
		}
		s.wake.Wait()
	}
	return nil
}

// popReady removes the first ready item, and counts it as running in its partition. It returns nil if that partition is
// revoked.
func (s *scheduler) popReady() *item {
	it := s.ready.pop()
	if it.partition.idle != nil {
		return nil
	}
	it.partition.running++
	return it
}

// successor returns the item that follows a running one. It returns nil if that item would have to wait for a delay or
// for a worker.
func (s *scheduler) successor(it *item) *item {
	s.mu.Lock()
	defer s.mu.Unlock()
	if it.next == nil || it.next.delay > 0 || s.running+s.ahead+s.ready.size() > s.parallel {
		return nil
	}
	return it.next
}

// releaseWorker frees the worker of an item whose handler has returned. The caller must still call retryAfter or
// finish for that item.
func (s *scheduler) releaseWorker() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	s.pace.MessageEnded()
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
	s.itemStopped(it.partition)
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
	if it.next != nil {
		s.start(it.next)
		it.next = nil
	} else if it.ordered {
		delete(p.last, it.key)
	}
	it.key = ""
	s.free(p, it.size+p.markFinished())
	s.itemStopped(p)
}

// itemStopped notes that one record of a partition is no longer being processed.
func (s *scheduler) itemStopped(p *partition) {
	p.running--
	s.closeIfIdle(p)
}
