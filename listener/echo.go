package listener

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// A batch has one answer. If we defer one of its messages, the finished ones come again, too, and are
// skipped. These echoes are our own doing and must not count as stopped duplicates. The broker cannot
// mark them, and they may come to another process. So each one gets a ticket, a note in the store, and
// a skipped retry uses one up. If the store fails, only the count is off.

const (
	ticketKeep = 3 * time.Hour // longer than the broker's longest delay
	maxTickets = 1 << 14       // used ones that a process remembers, at least
)

// tickets are those that this process has used. The retries of one message come through one queue, so
// other processes need not know.
type tickets struct {
	mu          sync.Mutex      // guards what follows
	used, older map[string]bool // by name
}

// use takes a ticket from a board, and reports whether there was one.
func (t *tickets) use(notes []store.Metadata, board string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.used == nil || len(t.used) >= maxTickets {
		t.used, t.older = map[string]bool{}, t.used
	}
	for _, n := range notes {
		if n.Group == board && !t.used[n.Name] && !t.older[n.Name] {
			t.used[n.Name] = true
			return true
		}
	}
	return false
}

func (it *item) board() string {
	return "echo " + it.delivery.Key.Application + " " + strconv.FormatUint(it.delivery.Message, 16)
}

// announceEchoes leaves tickets for a batch that is sent back. If a callback has failed, the batch would
// have come again without us, and run.
func (l *DedupConcurrentListener) announceEchoes(ctx context.Context, items []*item) {
	if l.notes == nil || slices.ContainsFunc(items, func(it *item) bool { return it.result.Outcome == dedup.Failed }) {
		return
	}
	var notes []store.Metadata
	for _, it := range items {
		if it.finished() || it.result.Unrecorded {
			notes = append(notes, store.Metadata{Group: it.board(), Name: store.NewOwner().String(), Retention: ticketKeep})
		}
	}
	if len(notes) > 0 {
		ctx, cancel := l.oneCall(ctx)
		defer cancel()
		_ = l.notes.PutMetadata(ctx, notes) // see above
	}
}

// expectEchoes lets the guard ask about the retries of a batch. The first question reads the tickets of all.
func (l *DedupConcurrentListener) expectEchoes(ctx context.Context, items []*item) {
	if l.notes == nil || !slices.ContainsFunc(items, func(it *item) bool { return it.delivery.Redelivered }) {
		return
	}
	var boards []string
	read := sync.OnceValue(func() []store.Metadata {
		ctx, cancel := l.oneCall(ctx)
		defer cancel()
		slices.Sort(boards)
		notes, _ := l.notes.GetMetadata(ctx, slices.Compact(boards)) // see above
		return notes
	})
	for _, it := range items {
		if board := it.board(); it.delivery.Redelivered {
			boards = append(boards, board)
			it.delivery.Echo = func() bool { return l.tickets.use(read(), board) }
		}
	}
}

func (l *DedupConcurrentListener) oneCall(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, cmp.Or(l.options.Guard.CallTimeout, dedup.DefaultCallTimeout))
}
