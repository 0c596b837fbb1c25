package kafkalistener

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// partition is the state of one Kafka partition that is assigned to this consumer.
type partition struct {
	topicPartition
	client    *kgo.Client      // the client that fetched the records
	window    queue            // the oldest unfinished item and all later items, in offset order
	last      map[string]*item // the newest unfinished item of each Kafka key
	bytes     int64            // the memory of the window: its items, and the records of the unfinished ones
	probed    int64            // the part of bytes that belongs to held records which have been tried
	running   int
	paused    bool
	truncated bool          // the broker's log was truncated, so the fetched offsets must not be committed
	idle      chan struct{} // nil until the partition is revoked; closed once none of its records is running

	owner    string         // see rangesOwner
	finished finishedRanges // the records that a previous owner has finished, and that were not fetched again yet

	pausedBehind atomic.Pointer[item] // the first item of the window while the partition is paused
}

// item is a fetched record with its scheduling state.
type item struct {
	record  *kgo.Record   // the record as it was stored; nil once the item is finished
	offset  int64         // the offset at which the record was fetched
	epoch   int32         // the leader epoch at which the record was fetched
	tried   bool          // see consumer.Item.Tried
	recheck bool          // see run.mustRecheck
	retries int           // the number of retries so far
	delay   time.Duration // the delay before the first run

	notStarted int // see consumer.NextAction

	partition *partition
	size      int64
	key       string
	ordered   bool           // the item must run in order with the other items of its key
	next      *item          // the item that starts when this one is finished
	timer     *time.Timer    // set while the item waits for a retry
	head      *consumer.Head // set from the first delivery on, if the listener keeps order
	finished  bool
	followed  atomic.Bool // next was set; it can be read without the scheduler's lock

	early *consumer.Batch[*item] // the record with its early claim, until its first delivery; set by the previous item
}

// position returns where the record was fetched. A record from the retry topic keeps the ID of its original.
func (it *item) position() consumer.Position {
	p := consumer.Position{Topic: it.partition.topic, Queue: int(it.partition.partition), Offset: it.offset}
	if it.record.Topic != p.Topic {
		p.MessageID = fmt.Sprintf("%d@%d", it.record.Partition, it.record.Offset)
	}
	return p
}

// WaitsFor implements [consumer.Backlog]. A record blocks the next one of its Kafka key or partition. The oldest
// record of a paused partition also blocks all records that have not been fetched yet.
func (it *item) WaitsFor(consumer.Position) bool {
	return it.followed.Load() || it.partition.pausedBehind.Load() == it
}

// dropHead notes that the record gets no further delivery in this process.
func (it *item) dropHead() {
	it.head.Drop()
	it.head = nil
}

// markFinished advances the partition's offset for the next commit, up to the first record that is still pending.
// It returns the memory of the items that have left the window.
func (p *partition) markFinished() (freed int64) {
	var last *item
	for first := p.window.first(); first != nil && first.finished; first = p.window.first() {
		last = p.window.pop()
		freed += itemBytes
	}
	if p.paused {
		p.pausedBehind.Store(p.window.first())
	}
	if last != nil && !p.truncated {
		p.client.MarkCommitRecords(&kgo.Record{
			Topic: p.topic, Partition: p.partition, Offset: last.offset, LeaderEpoch: last.epoch,
		})
	}
	return freed
}

func (p *partition) pause() {
	p.pausedBehind.Store(p.window.first())
	if !p.paused {
		p.paused = true
		p.client.PauseFetchPartitions(p.asMap())
	}
}

func (p *partition) resume() {
	if p.paused {
		p.paused = false
		p.pausedBehind.Store(nil)
		p.client.ResumeFetchPartitions(p.asMap())
	}
}

func (p *partition) asMap() map[string][]int32 { return map[string][]int32{p.topic: {p.partition}} }

type queue struct{ items []*item }

func (q *queue) size() int     { return len(q.items) }
func (q *queue) push(it *item) { q.items = append(q.items, it) }

func (q *queue) first() *item {
	if len(q.items) == 0 {
		return nil
	}
	return q.items[0]
}

func (q *queue) pop() *item {
	it := q.first()
	if it != nil {
		q.items[0] = nil
		q.items = q.items[1:]
	}
	return it
}
