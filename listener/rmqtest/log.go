package rmqtest

import (
	"bytes"
	"net/netip"
	"sort"
	"time"
)

// messageLog is the commit log with its topics. [Broker.mu] guards it.
type messageLog struct {
	host    netip.AddrPort // the broker's address, which is written into every message
	limit   int64          // the maximum total size of the stored messages
	topics  map[string]*topic
	entries []*message // the oldest first; a stored message is never changed
	bytes   int64      // the current total size of the stored messages
	end     int64      // the offset of the next message
}

type queue struct {
	id      int32
	entries []*message
	next    int64         // the offset of the next message
	arrived chan struct{} // closed when the next message arrives; nil while no pull is waiting
}

func newMessageLog(host netip.AddrPort, limit int64) *messageLog {
	return &messageLog{host: host, limit: limit, topics: map[string]*topic{}}
}

// append stores a copy of a message in its queue, which must exist, and returns that copy. It drops the oldest
// messages if the log exceeds its size limit.
func (l *messageLog) append(m message) *message {
	q := l.topics[m.topic].queues[m.queue]
	m.body = bytes.Clone(m.body) // the body may belong to the caller of Produce, or be a part of a large frame
	m.queueOffset = q.next
	m.logOffset = l.end
	m.stored = time.Now().UnixMilli()
	m.storeHost = l.host
	q.entries = append(q.entries, &m)
	q.next++
	l.entries = append(l.entries, &m)
	l.end += int64(m.size())
	l.bytes += int64(m.size())
	l.shrink()
	q.wake()
	return &m
}

func (l *messageLog) hasQueueOf(m *message) bool {
	t := l.topics[m.topic]
	return t != nil && int(m.queue) < len(t.queues)
}

// shrink drops the oldest messages until the log fits its size limit. The oldest message of the log is always the
// first of its queue.
func (l *messageLog) shrink() {
	for l.bytes > l.limit && len(l.entries) > 1 {
		oldest := l.entries[0]
		q := l.topics[oldest.topic].queues[oldest.queue]
		l.bytes -= int64(oldest.size())
		l.entries = dropFirst(l.entries)
		q.entries = dropFirst(q.entries)
	}
}

func dropFirst(entries []*message) []*message {
	entries[0] = nil // lets the garbage collector free the message
	return entries[1:]
}

// at returns the message that is stored at an offset of the log, or nil.
func (l *messageLog) at(offset int64) *message {
	i := sort.Search(len(l.entries), func(i int) bool { return l.entries[i].logOffset >= offset })
	if i == len(l.entries) || l.entries[i].logOffset != offset {
		return nil
	}
	return l.entries[i]
}

func (q *queue) first() int64 { return q.next - int64(len(q.entries)) }

// from returns the queue's messages at and after an offset.
func (q *queue) from(offset int64) []*message {
	return q.entries[min(max(offset-q.first(), 0), int64(len(q.entries))):]
}

// since returns the offset of the first message that was stored at or after a time in Unix milliseconds.
func (q *queue) since(ms int64) int64 {
	i := sort.Search(len(q.entries), func(i int) bool { return q.entries[i].stored >= ms })
	return q.first() + int64(i)
}

// wait returns a channel that is closed when the next message arrives.
func (q *queue) wait() <-chan struct{} {
	if q.arrived == nil {
		q.arrived = make(chan struct{})
	}
	return q.arrived
}

func (q *queue) wake() {
	if q.arrived != nil {
		close(q.arrived)
		q.arrived = nil
	}
}
