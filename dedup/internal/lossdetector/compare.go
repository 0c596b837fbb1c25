package lossdetector

import (
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	// clockTolerance is how far a server's clock may drift from ours between two heartbeats. Time
	// synchronization corrects a clock in smaller steps than this.
	clockTolerance = time.Second
	// maxUnanswered is how many unanswered heartbeats are remembered for each part of the store.
	maxUnanswered = 1000
)

// round is one heartbeat's sequence number, with its send and reply times on this process's monotonic clock.
type round struct {
	number        int64
	sent, replied time.Time
}

// sample is the latest heartbeat reply from one shard of the store, such as a master of a Redis cluster.
type sample struct {
	store.HeartbeatReply
	round
	unanswered []int64 // numbers of heartbeats that got no reply and may still reach the server late
}

// history maps the name of each shard of the store to its latest heartbeat reply.
type history map[string]*sample

// update saves each shard's heartbeat reply, and returns the data losses that a comparison with its previous reply
// shows. complete is true if every shard responded.
func (h *history) update(r round, replies []store.HeartbeatReply, complete bool) (losses []Loss) {
	before := *h
	after := history{}
	for _, reply := range replies {
		next := &sample{HeartbeatReply: reply, round: r}
		if prev := before[reply.Part]; prev != nil {
			next.unanswered = prev.unanswered
			if l, lost := compare(prev, next, before.migrated(prev, next, replies)); lost {
				losses = append(losses, l)
			}
		}
		after[reply.Part] = next
	}
	for part, prev := range before {
		if after[part] == nil && !complete {
			prev.unanswered = append(prev.unanswered, r.number)
			prev.unanswered = prev.unanswered[max(0, len(prev.unanswered)-maxUnanswered):]
			after[part] = prev
		}
	}
	*h = after
	return losses
}

// migrated reports whether a shard moved to another server by resharding, which keeps its data, and not by failover.
// The sign is that the old server still responds, or that the new one was known before.
func (h history) migrated(prev, next *sample, replies []store.HeartbeatReply) bool {
	for _, known := range h {
		if known.Run == next.Run {
			return true
		}
	}
	return slices.ContainsFunc(replies, func(other store.HeartbeatReply) bool { return other.Run == prev.Run })
}

// compare reports whether a shard of the store may have lost records between two heartbeat replies, and how.
func compare(prev, next *sample, migrated bool) (l Loss, lost bool) {
	l = Loss{Part: next.Part, Server: next.Server}
	sameServer := next.Run == prev.Run
	arrivedLate := slices.Contains(prev.unanswered, next.Before)
	if next.Before < prev.number && !arrivedLate && !mayHaveExpired(prev, next) {
		l.Missing = prev.number - next.Before
	}
	l.Replaced = !sameServer && !migrated
	if sameServer && next.Evicted > prev.Evicted {
		l.Evicted = next.Evicted - prev.Evicted
	}
	if sameServer || !migrated {
		l.Jump = clockJump(prev, next)
	}
	return l, l.Missing > 0 || l.Replaced || l.Evicted > 0 || l.Jump != 0
}

// mayHaveExpired reports whether the previous heartbeat is old enough to have expired in the store, by the
// server's clock or by ours. The two clocks differ if one was set or a machine slept.
func mayHaveExpired(prev, next *sample) bool {
	return max(next.replied.Sub(prev.sent), passedInStore(prev, next)) >= settings.HeartbeatRetention
}

// clockJump returns how far the server's clock was set forward between two heartbeat replies. It is negative if
// the clock was set back, and 0 within clockTolerance.
func clockJump(prev, next *sample) time.Duration {
	passed := passedInStore(prev, next)
	least := next.sent.Sub(prev.replied)
	most := next.replied.Sub(prev.sent)
	switch {
	case passed > most+clockTolerance:
		return passed - most
	case passed < least-clockTolerance:
		return passed - least
	}
	return 0
}

// passedInStore returns the time between two heartbeat replies by the server's clock, or by ours if a reply has no
// time.
func passedInStore(prev, next *sample) time.Duration {
	if prev.Time.IsZero() || next.Time.IsZero() {
		return next.sent.Sub(prev.sent)
	}
	return next.Time.Sub(prev.Time)
}
