// Package admin lets operators inspect and change deduplication records.
package admin

import (
	"context"
	"iter"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Admin reads and changes the records in one store.
type Admin ops.Admin

// The types that the methods of Admin need.
type (
	Action         = ops.Action
	AuditOptions   = ops.AuditOptions
	AuditReport    = ops.AuditReport
	AuditedMessage = ops.AuditedMessage
	Blocked        = ops.Blocked
	BlockedQueue   = ops.BlockedQueue
	Change         = ops.Change
	DeadLetters    = ops.DeadLetters
	Entry          = ops.Entry
	MessageRef     = ops.MessageRef
	Options        = ops.Options
	Result         = ops.Result
	Selection      = ops.Selection
	Status         = ops.Status
)

// The actions and the statuses.
const (
	Forget   = ops.Forget
	Release  = ops.Release
	MarkDone = ops.MarkDone
	Replay   = ops.Replay
	Dismiss  = ops.Dismiss

	Absent   = ops.Absent
	Running  = ops.Running
	Retrying = ops.Retrying
	Done     = ops.Done
	Dead     = ops.Dead
	Corrupt  = ops.Corrupt
)

// The errors that a caller can check for.
var (
	ErrChanged      = ops.ErrChanged
	ErrNotRun       = ops.ErrNotRun
	ErrRunFailed    = ops.ErrRunFailed
	ErrNoAudit      = ops.ErrNoAudit
	ErrStillBlocked = ops.ErrStillBlocked
)

// New returns an Admin for s. It does no I/O.
func New(s store.Store, o Options) (*Admin, error) {
	a, err := ops.New(s, o)
	return (*Admin)(a), err
}

func (a *Admin) ops() *ops.Admin { return (*ops.Admin)(a) }

// Get returns the entry for k.
func (a *Admin) Get(ctx context.Context, k store.Key) (Entry, error) { return a.ops().Get(ctx, k) }

// Find returns the entries with the given business key.
func (a *Admin) Find(ctx context.Context, topic, id string) ([]Entry, error) {
	return a.ops().Find(ctx, topic, id)
}

// List yields the selected entries.
func (a *Admin) List(ctx context.Context, s Selection) iter.Seq2[Entry, error] {
	return a.ops().List(ctx, s)
}

// Select returns the selected entries.
func (a *Admin) Select(ctx context.Context, s Selection) (entries []Entry, more bool, _ error) {
	return a.ops().Select(ctx, s)
}

// DeadLetters returns the selected dead letters.
func (a *Admin) DeadLetters(ctx context.Context, s Selection) (DeadLetters, error) {
	return a.ops().DeadLetters(ctx, s)
}

// Audit reads the consumer's topics and determines the outcome of each message.
func (a *Admin) Audit(ctx context.Context, o AuditOptions) (AuditReport, error) {
	return a.ops().Audit(ctx, o)
}

// Apply applies c to the entries.
func (a *Admin) Apply(ctx context.Context, c Change, entries []Entry, onResult func(Result)) error {
	return a.ops().Apply(ctx, c, entries, onResult)
}

// Blocked returns the blocked queues.
func (a *Admin) Blocked(ctx context.Context, topic string, atLeast time.Duration) (Blocked, error) {
	return a.ops().Blocked(ctx, topic, atLeast)
}

// Unblock moves the first message of a queue to the dead-letter queue.
func (a *Admin) Unblock(ctx context.Context, c Change, q BlockedQueue) (Status, error) {
	return a.ops().Unblock(ctx, c, q)
}
