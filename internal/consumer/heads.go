package consumer

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/pause"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	maxReported  = 256             // how many blocking messages one process lists
	keepFinished = 2 * time.Minute // how long a request can still be completed after its message has left the queue
)

// heads tracks the [Head], that is the first unfinished message, of each ordered queue of a consumer. It reports the
// messages that block their queues, and passes requests of operators on to them. A request asks to retry a message
// immediately, or to move it to the dead-letter queue. heads implements tracker.Queues.
type heads struct {
	group  string
	guard  dedup.ListenerGuard
	pauses *pause.Topics

	mu       sync.Mutex // guards the fields below, and those of each Head
	all      []*Head
	free     []*Head                 // unused heads, which are reused so that a message costs no allocation
	requests []status.Request        // the requests of operators that have no outcome yet
	finished map[string]finishedHead // by Head.name; only messages that were listed as blocking or had a request
}

// finishedHead records how and when a message left its queue.
type finishedHead struct {
	outcome status.Outcome
	at      time.Time
}

func (s *heads) add(p Position, b Backlog) *Head {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.free) == 0 {
		s.free = append(s.free, new(Head))
	}
	h := s.free[len(s.free)-1]
	s.free = s.free[:len(s.free)-1]
	*h = Head{heads: s, index: len(s.all), position: p, backlog: b, since: now, aloneUntil: now}
	s.all = append(s.all, h)
	return h
}

// remove forgets a head. The caller holds mu.
func (s *heads) remove(h *Head) {
	last := s.all[len(s.all)-1]
	last.index = h.index
	s.all[h.index] = last
	s.all = s.all[:len(s.all)-1]
	*h = Head{}
	s.free = append(s.free, h)
}

// Gauges returns the longest time that any head has been blocking a later message.
func (s *heads) Gauges() []store.Gauge {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	var longest time.Duration
	for _, h := range s.all {
		if !h.expired(now) {
			h.checkBacklog(now)
			longest = max(longest, now.Sub(h.aloneUntil))
		}
	}
	return []store.Gauge{{
		Name: "queue_blocked_seconds", Help: "Longest time that a message has been blocking later ones.",
		Value: longest.Seconds(),
	}}
}

// SetRequests passes each operator request to the message that it refers to. If that message is waiting for its next
// retry, the wait ends now.
func (s *heads) SetRequests(requests []status.Request) {
	for _, wake := range s.applyRequests(requests) {
		wake()
	}
}

// applyRequests does the part of SetRequests that needs mu. If a request asks for a dead letter while the handler of
// the message is running, it cancels that handler. It returns a function for each waiting message that ends the wait.
// Call them without holding mu, because they take locks of the listener.
func (s *heads) applyRequests(requests []status.Request) (wake []func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = slices.DeleteFunc(requests, func(r status.Request) bool { return r.Outcome != "" })
	for _, h := range s.all {
		h.takeRequest()
		switch {
		case !h.retryNow:
		case h.wake != nil:
			wake = append(wake, h.wake)
		case h.request.DeadLetter && !h.started.IsZero():
			h.canceled = s.guard.Cancel(h.key, h.number, errMoved)
		}
	}
	return wake
}

// Completed returns the pending requests whose messages have left their queues, each with its Outcome set.
func (s *heads) Completed() (completed []status.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.requests {
		if f, ok := s.finished[r.Name]; ok {
			r.Outcome = f.outcome
			completed = append(completed, r)
		}
	}
	maps.DeleteFunc(s.finished, func(_ string, f finishedHead) bool { return time.Since(f.at) > keepFinished })
	return completed
}

// Blocking returns up to maxReported heads that are failing or slow, oldest first, with those that block their queue
// ahead of the rest. more is the number of blocking heads that were omitted.
func (s *heads) Blocking() (oldest []status.BlockedMessage, more int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	all := slices.DeleteFunc(slices.Clone(s.all), func(h *Head) bool { return h.reason(now) == "" })
	slices.SortFunc(all, func(a, b *Head) int { return a.since.Compare(b.since) })
	var blocking, alone []*Head
	for _, h := range all {
		h.checkBacklog(now)
		if h.alone {
			alone = append(alone, h)
		} else {
			blocking = append(blocking, h)
		}
	}
	for _, h := range slices.Concat(blocking, alone)[:min(len(all), maxReported)] {
		oldest = append(oldest, h.describe(now))
	}
	return oldest, max(len(blocking)-maxReported, 0)
}
