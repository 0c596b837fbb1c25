package oncall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const deadLetterEffect = "The message becomes a dead letter, and the messages behind it run. A running handler is " +
	"canceled, unless it is a wrapped callback, and the queue waits for it to return."

// deadLetterCommand is "dedupctl dead-letter".
type deadLetterCommand struct {
	ops.Change
	queue string
	yes   bool
}

// NewDeadLetterCommand returns "dedupctl dead-letter".
func NewDeadLetterCommand(t *cli.Tool) *cobra.Command {
	o := new(deadLetterCommand)
	c, op := newCommand(t, command{
		use: "dead-letter MESSAGE-ID", short: "Dead-letter the first message of an ordered queue",
		run: o.run,
	})
	c.Long = c.Short + ". The stuck command shows its ID.\n" + deadLetterEffect
	op.changeLogFlag(c)
	f := c.Flags()
	f.StringVar(&o.Reason, "reason", "", "`WHY` you are making this change, for the change log; required")
	f.StringVar(&o.queue, "queue", "", "the `QUEUE` as shown by stuck, if several queues have a message with this ID")
	f.BoolVar(&o.DryRun, "dry-run", false, "show the message without changing anything")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	f.DurationVar(&o.Wait, "wait", settings.ReplayWait, "how long to wait for the queue; 0: do not wait; exit with 1")
	return c
}

func (o *deadLetterCommand) run(ctx context.Context, op *operator, args []string) error {
	switch {
	case len(args) == 0:
		return cli.UsageError("MESSAGE-ID is required: see " + op.Suggest("stuck"))
	case o.Reason == "" && !o.DryRun:
		return cli.UsageError("--reason is required for the change log")
	case op.session.Application == "":
		return errNoApplication
	}
	o.Who = operatorName()
	o.Wait = cmp.Or(o.Wait, -1) // to package ops, 0 means the default
	o.Action = ops.Release      // Unblock ignores the action, but Validate needs one.
	if err := o.Validate(); err != nil {
		return err
	}
	a, err := op.admin(ctx)
	if err != nil {
		return err
	}
	q, err := o.find(ctx, op, a, args[0])
	if err != nil {
		return err
	}
	effect := deadLetterEffect
	if a.MayHaveStepsIn(ctx, q) {
		effect += " Its finished steps are kept for a replay."
	}
	if o.DryRun {
		fmt.Fprintln(op.Stderr, effect)
		return op.print(q, func(w io.Writer) { printBlockedQueue(w, q) })
	}
	if !o.yes {
		printBlockedQueue(op.Stderr, q)
		fmt.Fprintln(op.Stderr, effect)
		if !op.Ask(ctx, "dead-letter 1") {
			return cli.UsageError("nothing was changed: confirm with y in a terminal, or pass --yes")
		}
	}
	status, err := a.Unblock(ctx, o.Change, q)
	if err != nil {
		return err
	}
	return printMoved(op, q, status)
}

// find returns the one queue whose first message has this ID.
func (o *deadLetterCommand) find(ctx context.Context, op *operator, a *ops.Admin, id string) (ops.BlockedQueue, error) {
	b, err := a.Blocked(ctx, "", 0)
	if err != nil {
		return ops.BlockedQueue{}, err
	}
	found := slices.DeleteFunc(b.All(), func(q ops.BlockedQueue) bool {
		return q.MessageID != id || (o.queue != "" && q.Queue != o.queue)
	})
	if len(found) == 0 {
		op.sayPauses(ctx, a, store.Key{}) // Consumers do not report the queues of a paused topic.
		return ops.BlockedQueue{}, errors.New("nothing was changed: no running consumer reports this message at the head " +
			"of an ordered queue; see " + op.Suggest("stuck"))
	}
	first := found[0]
	for _, q := range found {
		if q.Queue != first.Queue || q.Application != first.Application {
			return ops.BlockedQueue{}, cli.UsageError(fmt.Sprintf("messages with this ID block %s of %s and %s of %s: "+
				"choose one with --queue or --application", first.Queue, printable.ShellWord(first.Application), q.Queue,
				printable.ShellWord(q.Application)))
		}
	}
	return first, nil
}

func printMoved(op *operator, q ops.BlockedQueue, status ops.Status) error {
	line := struct {
		MessageID string     `json:"message_id"`
		Queue     string     `json:"queue"`
		Status    ops.Status `json:"status"`
	}{q.MessageID, q.Queue, status}
	outcome := "is a dead letter"
	if status == ops.Done {
		outcome = "completed in the meantime, so it is not a dead letter"
	}
	return op.print(line, func(w io.Writer) {
		fmt.Fprintf(w, "dead-letter: %s has advanced; message %s %s\n", q.Queue, q.MessageID, outcome)
	})
}
