package console

import (
	"context"
	"errors"
	"net/url"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// unblocking is what the confirmation page shows when a visitor frees a blocked queue. An ordered queue is blocked
// while its first message cannot finish. Freeing it moves that message to the dead-letter queue.
type unblocking struct {
	Queue     ops.BlockedQueue
	WithSteps bool // the message may have saved steps
}

// chooseQueue finds the blocked queue that a form specifies. The form also specifies the blocking message. If a
// different message is now blocking the queue, chooseQueue returns catalog.NotBlocked, so that only the message that
// the visitor saw can become a dead letter.
func (c *console) chooseQueue(ctx context.Context, form url.Values) (ops.BlockedQueue, error) {
	blocked, err := c.admin.Blocked(ctx, "", 0)
	if err != nil {
		return ops.BlockedQueue{}, err
	}
	for _, q := range blocked.All() {
		sameQueue := q.Application == form.Get("application") && q.Queue == form.Get("queue")
		if sameQueue && q.MessageID == form.Get("id") && q.Key == form.Get("key") {
			return q, nil
		}
	}
	return ops.BlockedQueue{}, catalog.NotBlocked
}

func (c *console) confirmUnblock(ctx context.Context, v *view) (err error) {
	if err := v.rejection(); err != nil {
		return err
	}
	if v.Unblocking.Queue, err = c.chooseQueue(ctx, v.Form); err != nil {
		return err
	}
	v.Unblocking.WithSteps = c.admin.MayHaveStepsIn(ctx, v.Unblocking.Queue)
	return nil
}

func prepareUnblock(_ *view, j *job) error {
	j.wanted.Action = ops.Release // Unblock ignores the action, but Validate requires one.
	j.outcome.Unblocks = true
	return nil
}

// unblock asks the consumer to move the blocking message to the dead-letter queue, and waits for its response.
func (c *console) unblock(ctx context.Context, j *job) error {
	var q ops.BlockedQueue
	err := c.inTurn(ctx, func(ctx context.Context) (err error) {
		q, err = c.chooseQueue(ctx, j.form)
		return err
	})
	if err != nil {
		return err
	}
	status, err := c.admin.Unblock(ctx, j.wanted, q)
	j.update(func(o *outcome) {
		o.Queue = q
		o.Status = status
		o.Err = err
		o.Wrote = errors.Is(err, catalog.StillBlocked)
	})
	return nil
}
