package consumer

import (
	"context"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// MayClaimEarly reports whether a concurrent listener claims the waiting messages of a topic. It does not for a
// transaction handler or in shadow mode, nor in two more cases:
//
//   - After a crash a Verifier would be asked about those messages, and could use up their retries by answering that
//     it cannot tell.
//   - With RunUnprotected, a run that has a claim waits for its record. If all runs had one when an outage begins, no
//     goroutine would be left to run messages without the store.
func (c *Consumer[M]) MayClaimEarly(topic string) bool {
	h := c.Handlers.find(topic, Route[M]{})
	p := &c.Rules.of(topic).Policy
	return h != nil && h.Tx == nil && p.Mode != dedup.Shadow && p.Verifier == nil && p.OnStoreDown != dedup.RunUnprotected
}

// ClaimEarly claims the keys of messages that wait for a handler of a concurrent listener; see
// [dedup.Guard.ClaimEarly]. It leaves out retries, and the topics for which MayClaimEarly is false.
func (c *Consumer[M]) ClaimEarly(ctx context.Context, pace *Pace, messages []M) (release func()) {
	batch := c.NewRoutedBatch(Route[M]{Preview: true}, messages)
	defer c.Release(batch)
	deliveries := make([]*dedup.Delivery, 0, len(messages))
	for _, it := range batch.Items {
		if d := &it.Delivery; !d.Redelivered && c.MayClaimEarly(d.Key.Topic) {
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

// Pace tells whether early claims would make a concurrent listener faster. It measures rounds: a round is the time in
// which Handlers messages end. Under a backlog, one message occupies its goroutine for about a round, and an early
// claim waits about as long. It is safe for concurrent use.
type Pace struct {
	Handlers int // how many handlers may run at once

	mu        sync.Mutex    // guards the fields below
	began     time.Time     // when the current round began
	ended     int           // how many messages have ended in it
	previous  time.Duration // the time of the previous round
	claimTime time.Duration // a moving average of how long early claims take
	claimedAt time.Time     // when the latest of them was answered
}

// MessageEnded notes that a message has made room for another one.
func (p *Pace) MessageEnded() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended++
	if p.ended < p.Handlers {
		return
	}
	now := time.Now()
	p.previous = now.Sub(p.began)
	p.began = now
	p.ended = 0
}

// ShouldClaimEarly reports whether rounds are short, and a claim takes a noticeable part of them. It is false until two
// rounds have ended, and while handlers hang.
func (p *Pace) ShouldClaimEarly() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if max(p.previous, now.Sub(p.began)) >= maxRound {
		return false
	}
	return now.Sub(p.claimedAt) > claimTimeMemory || float64(p.claimTime) > minGain*float64(p.previous)
}

// noteClaim adds an early claim that was sent at the given time, and has just been answered, to the average.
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
