package kafkalistener

import (
	"maps"
	"slices"
)

// drop discards the waiting records of revoked partitions, and returns those partitions.
func (s *scheduler) drop(of map[string][]int32) (dropped []*partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for topic, partitions := range of {
		for _, n := range partitions {
			p := s.partitions[topicPartition{topic, n}]
			if p == nil {
				continue
			}
			delete(s.partitions, p.topicPartition)
			dropped = append(dropped, p)
			if p.idle == nil { // Otherwise close has released it.
				s.release(p)
			}
		}
	}
	s.resumeAllWithRoom() // The shares of the remaining partitions have grown.
	return dropped
}

// assigned returns the partitions that have not been revoked, even after close.
func (s *scheduler) assigned() []*partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.partitions))
}

// rewind discards the fetched records of a partition whose log was truncated to the offset end. It returns the
// offset at which to read the partition again.
func (s *scheduler) rewind(at topicPartition, end int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.partitions[at]
	if p == nil {
		return end
	}
	p.truncated = true
	delete(s.partitions, at)
	s.release(p)
	s.partition(p.client, at).owner = p.owner
	if first := p.window.first(); first != nil {
		return min(first.offset, end)
	}
	return end
}

// released reports whether this consumer has given up the partition, after a rebalance, a truncation or shutdown.
func (s *scheduler) released(p *partition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return p.idle != nil
}

func (s *scheduler) release(p *partition) <-chan struct{} {
	p.idle = make(chan struct{})
	p.resume() // otherwise the partition would still be paused when it is assigned again
	s.closeIfIdle(p)
	for _, it := range p.window.items {
		if it.timer != nil {
			it.timer.Stop()
			it.timer = nil
			it.dropHead()
		}
	}
	for _, it := range s.ready.items {
		if it.partition == p {
			it.dropHead()
		}
	}
	s.ready.items = slices.DeleteFunc(s.ready.items, func(it *item) bool { return it.partition == p })
	s.dropClaimed()
	s.dropHeld(p)
	s.needMore.Signal()
	return p.idle
}

// closeIfIdle closes p.idle if the partition is revoked and none of its records is being processed. Until then a
// running record keeps the others in memory, so they count against the buffer.
func (s *scheduler) closeIfIdle(p *partition) {
	if p.idle != nil && p.running == 0 {
		close(p.idle)
		s.free(p, p.bytes)
	}
}

// close stops the scheduler from handing out records, for shutdown. It returns one channel for each partition, which
// is closed when no record of that partition is being processed any more.
func (s *scheduler) close() (idle []<-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.wake.Broadcast()
	s.allBusy.Broadcast()
	for _, p := range s.partitions {
		idle = append(idle, s.release(p))
	}
	return idle
}

func (s *scheduler) runningCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.running
}
