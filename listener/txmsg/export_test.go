package txmsg

import (
	"math/rand/v2"
	"time"

	"github.com/apache/rocketmq-client-go/v2"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// UseProducer takes the place of Start in tests with fake time.
func (r *Requests) UseProducer(p rocketmq.TransactionProducer) { r.producer = p }

// FormatTxID returns the value of the property that identifies a transaction.
func FormatTxID(k store.Key, owner store.Owner) string { return txID{k, owner}.String() }

// ParseTxID is the inverse of FormatTxID.
func ParseTxID(text string) (store.Key, store.Owner, error) {
	id, err := parseTxID(text)
	return id.key, id.owner, err
}

// Limits has the fields of limits.
type Limits struct {
	MaxWait                      time.Duration
	Workers, MaxQueued, MaxKnown int
	FirstBackoff                 time.Duration
}

// Tune seeds p's random choices, and lets change modify its limits. Call it before the first check-back.
func (p *Publisher) Tune(seed uint64, change func(*Limits)) {
	a := p.answers
	l := Limits{a.maxWait, a.workers, a.maxQueued, a.maxKnown, a.firstBackoff}
	change(&l)
	a.limits = limits{l.MaxWait, l.Workers, l.MaxQueued, l.MaxKnown, l.FirstBackoff}
	a.random = rand.New(rand.NewPCG(seed, 0))
}

// Entries returns the size of the larger of p's two maps.
func (p *Publisher) Entries() int {
	p.answers.mu.Lock()
	defer p.answers.mu.Unlock()
	return max(len(p.answers.known.entries), len(p.answers.queued.entries))
}

// Publisher returns the listener of r's producer.
func (r *Requests) Publisher() *Publisher { return r.publisher }
