package console

import (
	"context"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// unblocking is what the confirmation page and the result page show when a visitor frees a blocked queue. An ordered
// queue is blocked while its first message cannot finish. Freeing it moves that message to the dead-letter queue.
type unblocking struct {
	Queue     ops.BlockedQueue
	WithSteps bool       // the message may have saved steps
	Outcome   ops.Status // the status of the message's key; "" until the message has left the queue
}

// chooseQueue finds the blocked queue that the visitor's form specifies, and stores it in v.Unblocking. The form also
// specifies the blocking message. If a different message is now blocking the queue, chooseQueue returns
// catalog.NotBlocked, so that only the message that the visitor saw can become a dead letter.
func (c *console) chooseQueue(ctx context.Context, v *view) error {
	if err := v.rejection(); err != nil {
		return err
	}
	blocked, err := c.admin.Blocked(ctx, "", 0)
	if err != nil {
		return err
	}
	all := blocked.All()
	i := slices.IndexFunc(all, func(q ops.BlockedQueue) bool {
		sameQueue := q.Application == v.Form.Get("application") && q.Queue == v.Form.Get("queue")
		return sameQueue && q.MessageID == v.Form.Get("id") && q.Key == v.Form.Get("key")
	})
	if i < 0 {
		return catalog.NotBlocked
	}
	v.Unblocking.Queue = all[i]
	v.Unblocking.WithSteps = c.admin.MayHaveStepsIn(ctx, all[i])
	return nil
}

// unblock handles the confirmed form. It asks the consumer to move the blocking message to the dead-letter queue, and
// waits for the consumer's response.
func (c *console) unblock(ctx context.Context, v *view) error {
	if err := c.chooseQueue(ctx, v); err != nil {
		return err
	}
	// Unblock ignores the action. One is set only because Validate, which checks the name and the reason, requires it.
	wanted := ops.Change{Action: ops.Release, Who: v.Who, Reason: v.Form.Get("reason")}
	if err := wanted.Validate(); err != nil {
		return err
	}
	defer c.expireCaches()
	stop := c.keepAlive(v)
	defer stop()
	v.Unblocking.Outcome, v.Err = c.admin.Unblock(v.request.Context(), wanted, v.Unblocking.Queue)
	return nil
}
