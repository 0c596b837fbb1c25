package demo

import (
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// ledger counts how often each order was charged and which messages were acknowledged, independently of the store.
type ledger struct {
	orders         int
	recordedBefore int         // orders that an earlier process charged and recorded
	unrecorded     []string    // orders that an earlier process charged, without a "recorded" line in the file
	file           *ledgerFile // nil without a file

	mu       sync.Mutex // guards the fields below
	sent     int
	charged  map[string]int  // charges by order
	finished map[string]bool // message ids that were acknowledged
	outcomes map[dedup.Outcome]int
	last     time.Time // the time of the consumers' latest activity
}

// newLedger returns a ledger for the planned orders, starting from the charges in the ledger file if there is one.
func newLedger(plan []string, b *ledgerFile) *ledger {
	l := &ledger{
		file: b, last: time.Now(),
		charged: map[string]int{}, finished: map[string]bool{}, outcomes: map[dedup.Outcome]int{},
	}
	orders := map[string]bool{}
	for _, order := range plan {
		if orders[order] {
			continue
		}
		orders[order] = true
		switch {
		case b == nil:
		case b.recorded[order]:
			l.charged[order] = 1
		case b.charged[order] > 0:
			l.unrecorded = append(l.unrecorded, order)
		}
	}
	l.orders = len(orders)
	l.recordedBefore = len(l.charged)
	return l
}

func (l *ledger) charge(order string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file != nil {
		if err := l.file.write(charged, order); err != nil {
			return err
		}
	}
	l.charged[order]++
	l.last = time.Now()
	return nil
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
	for _, order := range l.unrecorded {
		if l.charged[order] == 0 { // the store had recorded the order, so this run skipped it
			r.Lost--
		}
	}
	for _, times := range l.charged {
		r.Ran += times
		r.Extra += times - 1
	}
	r.Ran -= l.recordedBefore
	return r
}
