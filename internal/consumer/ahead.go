package consumer

import (
	"context"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// MayClaimEarly reports whether a concurrent listener may claim a topic's waiting messages early. It returns false for
// transaction handlers, in shadow mode, and in two other cases:
//
//   - With a Verifier, those messages would be verified after a crash, and undecided verdicts could use up their
//     retries.
//   - With RunUnprotected, a run that has a claim waits for its record. If all runs had one when an outage starts, no
//     goroutine would be left to run messages without the store.
func (c *Consumer[M]) MayClaimEarly(topic string) bool {
	h := c.Handlers.find(topic, Route[M]{})
	p := &c.Rules.of(topic).Policy
	return h != nil && h.Tx == nil && p.Mode != dedup.Shadow && p.Verifier == nil && p.OnStoreDown != dedup.RunUnprotected
}

// ClaimEarly claims the keys of messages that are waiting for a concurrent listener's handler; see
// [dedup.ListenerGuard.ClaimEarly]. It skips retries, paused topics, and topics for which MayClaimEarly is false.
func (c *Consumer[M]) ClaimEarly(ctx context.Context, pace *Pace, messages []M) (release func()) {
	batch := c.NewRoutedBatch(Route[M]{Preview: true}, messages)
	defer c.Release(batch)
	deliveries := make([]*dedup.Delivery, 0, len(messages))
	for _, it := range batch.Items {
		if d := &it.Delivery; !d.Redelivered && c.MayClaimEarly(d.Key.Topic) && !c.Pauses.IsPaused(d.Key.Topic) {
			deliveries = append(deliveries, d)
		}
	}
	if len(deliveries) > 0 {
		defer pace.noteClaim(time.Now())
	}
	return c.Guard.ClaimEarly(ctx, deliveries...)
}

const (
	// maxRound is the longest round after which messages are claimed early, so that claims are used before their release.
	maxRound = settings.EarlyClaimTime / 2
	// minGain is the share of a round that an early claim must save. It costs CPU time, and after a crash its key is
	// busy for a lease.
	minGain = 0.06
	// claimTimeMemory is how long the measured time of early claims stays valid. It is measured again afterwards.
	claimTimeMemory = time.Second
)

// Pace estimates whether early claims would speed up a concurrent listener. It measures rounds: a round is the time it
// takes to finish Handlers messages. Under a backlog, one message occupies its goroutine for about a round, and an
// early claim waits about as long. It is safe for concurrent use.
type Pace struct {
	Handlers int // how many handlers may run concurrently

	mu        sync.Mutex    // guards the fields below
	started   time.Time     // when the current round started
	ended     int           // how many messages have ended in it
	previous  time.Duration // the time of the previous round
	claimTime time.Duration // a moving average of how long early claims take
	claimedAt time.Time     // when the latest one returned
}

// MessageEnded records that a message finished and freed its slot.
func (p *Pace) MessageEnded() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended++
	if p.ended < p.Handlers {
		return
	}
	now := time.Now()
	p.previous = now.Sub(p.started)
	p.started = now
	p.ended = 0
}

// ShouldClaimEarly reports whether rounds are short and claims take up a noticeable share of them. It returns false
// until two rounds have finished, and while handlers are stuck.
func (p *Pace) ShouldClaimEarly() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if max(p.previous, now.Sub(p.started)) >= maxRound {
		return false
	}
	return now.Sub(p.claimedAt) > claimTimeMemory || float64(p.claimTime) > minGain*float64(p.previous)
}

// noteClaim adds an early claim that was sent at the given time, and just returned, to the average.
func (p *Pace) noteClaim(sent time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Sub(p.claimedAt) > claimTimeMemory {
		p.claimTime = now.Sub(sent)
	}
	const claims = 16 // about how many claims the average covers
	p.claimTime += (now.Sub(sent) - p.claimTime) / claims
	p.claimedAt = now
}
