package rmq

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
)

// After a failed send, a broker is skipped for as long as its sends have been failing, within these limits.
const (
	minSkipTime = time.Second
	maxSkipTime = 30 * time.Second
)

// circuitBreaker keeps a broker that rejects our sends, or hangs, from costing a failed send for every message. The
// zero value allows all brokers. It is safe for concurrent use.
type circuitBreaker struct {
	mu      sync.Mutex
	outages map[master]outage
}

// master identifies a broker's current master. Behind a proxy, all brokers have the same address.
type master struct{ broker, address string }

type outage struct {
	since, until time.Time
	hangs        bool // The latest send has timed out.
}

// allow reports whether a send may go to the broker of s. If so, the caller must note its result. A broker that hangs
// gets one send at a time.
func (b *circuitBreaker) allow(s QueueSet) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	key := master{s.Broker, s.Master}
	o := b.current(key)
	if time.Now().Before(o.until) {
		return false
	}
	if o.hangs {
		o.until = time.Now().Add(requestTimeout)
		b.outages[key] = o
	}
	return true
}

// note records the result of a send. A broker that rejects only this message works. One that has waited in vain for its
// replica or its disk has stored the message, but would hold up every callback.
func (b *circuitBreaker) note(s QueueSet, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	key := master{s.Broker, s.Master}
	timedOut := errors.Is(err, context.DeadlineExceeded) || HasCode(err, remoting.FlushSlaveTimeout) ||
		HasCode(err, remoting.FlushDiskTimeout)
	if !timedOut && (stored(err) || IsIllegal(err)) {
		delete(b.outages, key)
		return
	}
	o := b.current(key)
	o.until = time.Now().Add(min(max(time.Since(o.since), minSkipTime), maxSkipTime))
	o.hangs = timedOut
	if b.outages == nil {
		b.outages = map[master]outage{}
	}
	b.outages[key] = o
}

// current returns the outage of a master, or one that begins now if no send has failed for a while.
func (b *circuitBreaker) current(key master) outage {
	if o, found := b.outages[key]; found && time.Since(o.until) < maxSkipTime {
		return o
	}
	return outage{since: time.Now()}
}
