package demo

import (
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// ledger counts how often each order was charged and which messages were acknowledged, independently of the store.
type ledger struct {
	orders int

	mu       sync.Mutex // guards the fields below
	sent     int
	charged  map[string]int  // charges by order
	finished map[string]bool // message ids that were acknowledged
	outcomes map[dedup.Outcome]int
	last     time.Time // the time of the consumers' latest activity
}

// newLedger returns a ledger for the planned orders.
func newLedger(plan []string) *ledger {
	orders := slices.Compact(slices.Sorted(slices.Values(plan)))
	return &ledger{
		orders: len(orders), last: time.Now(),
		charged: map[string]int{}, finished: map[string]bool{}, outcomes: map[dedup.Outcome]int{},
	}
}

func (l *ledger) charge(order string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.charged[order]++
	l.last = time.Now()
}

func (l *ledger) finish(messageID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.finished[messageID] = true
	l.last = time.Now()
}

func (l *ledger) observe(o dedup.Outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outcomes[o]++
	l.last = time.Now()
}

func (l *ledger) send() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent++
}

// progress returns how many messages were acknowledged, and how long no consumer has done anything.
func (l *ledger) progress() (acknowledged int, idle time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.finished), time.Since(l.last)
}

func (l *ledger) result() Result {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := Result{
		Sent: l.sent, Distinct: l.orders, Lost: l.orders - len(l.charged),
		Skipped: l.outcomes[dedup.Skipped], Deferred: l.outcomes[dedup.Deferred],
		unfinished: l.sent - len(l.finished),
	}
	for _, times := range l.charged {
		r.Ran += times
		r.Extra += times - 1
	}
	return r
}
