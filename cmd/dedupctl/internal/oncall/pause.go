package oncall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/doctor"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// pauseCommand is "dedupctl pause" or "dedupctl resume".
type pauseCommand struct {
	ops.Change
	verb   string
	length time.Duration
	yes    bool
	given  func(flag string) bool
}

// NewPauseCommand returns "dedupctl pause".
func NewPauseCommand(t *cli.Tool) *cobra.Command {
	o := &pauseCommand{verb: "pause"}
	c := o.command(t, "Pause a topic in all instances of the group", "required")
	c.Long += "\nRunning handlers finish. Other messages wait, and use up no retries. Repeat the command to renew a pause."
	c.Flags().DurationVar(&o.length, "for", 0,
		"how long the pause lasts from now (default: 1h, or until the topic's safe limit if that is sooner;\n"+
			"a longer pause stays)")
	c.Flags().BoolVar(&o.Force, "force", false,
		"allow ending the present pause sooner, or passing the safe limit, after which duplicates and steps can repeat")
	return c
}

// NewResumeCommand returns "dedupctl resume".
func NewResumeCommand(t *cli.Tool) *cobra.Command {
	o := &pauseCommand{verb: "resume"}
	c := o.command(t, "End an operator's pause of a topic", "optional")
	c.Flags().BoolVar(&o.Force, "force", false,
		"end an automatic pause instead; failing messages then use up their retries again")
	return c
}

func (o *pauseCommand) command(t *cli.Tool, short, reasonIs string) *cobra.Command {
	c, op := newCommand(t, command{
		use: o.verb + " TOPIC", short: short, run: o.run, checksSettings: true, noVerbose: true,
	})
	c.Long = short + ".\nIt lists the running instances, and exits with 1 unless all have followed."
	op.changeLogFlag(c)
	f := c.Flags()
	o.given = f.Changed
	f.StringVar(&o.Reason, "reason", "", "`WHY` you are making this change, for the change log; "+reasonIs)
	f.BoolVar(&o.DryRun, "dry-run", false, "show what would change without changing anything")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	f.DurationVar(&o.Wait, "wait", ops.PauseWait, "how long to wait for the instances")
	return c
}

func (o *pauseCommand) run(ctx context.Context, op *operator, args []string) error {
	switch {
	case len(args) == 0:
		return cli.UsageError("TOPIC is required")
	case o.verb == "pause" && o.Reason == "" && !o.DryRun:
		return cli.UsageError("--reason is required for the change log")
	case o.given("for") && o.length == 0:
		return catalog.Invalid(catalog.PauseLength)
	}
	o.Who = operatorName()
	o.Wait = cmp.Or(o.Wait, -1) // to package ops, 0 means the default
	a, err := op.admin(ctx)
	if err != nil {
		return err
	}
	if !o.DryRun && !o.yes {
		preview := o.Change
		preview.DryRun = true
		r, err := o.apply(ctx, a, preview, args[0])
		if err != nil {
			return err
		}
		fmt.Fprintln(op.Stderr, op.Text(catalog.Sentences.Join(r.Summary, r.Other)))
		op.Warn(catalog.And.Join(r.Risk, r.Warning))
		if !op.Ask(ctx, o.verb+" "+r.Topic) {
			return cli.UsageError("nothing was changed: confirm with y in a terminal, or pass --yes")
		}
	}
	r, err := o.apply(ctx, a, o.Change, args[0])
	if err != nil && !errors.Is(err, catalog.NotAllObey) {
		return err
	}
	op.Warn(catalog.And.Join(r.Risk, r.Warning))
	if r.Other != nil {
		op.say("%v", r.Other)
	}
	return errors.Join(err, op.print(r, func(w io.Writer) {
		for _, in := range r.Instances {
			fmt.Fprintf(w, "%s\t%s\n", in.Process, op.Text(in.Text()))
		}
		if r.Summary != nil {
			fmt.Fprintln(w, op.Text(r.Summary))
		}
	}))
}

func (o *pauseCommand) apply(ctx context.Context, a *ops.Admin, c ops.Change, topic string) (ops.PauseResult, error) {
	if o.verb == "resume" {
		return a.Resume(ctx, c, topic)
	}
	return a.Pause(ctx, c, topic, o.length)
}

// sayPauses prints the pauses that may apply to k. If there are entries, it prints only those of their topics.
func (op *operator) sayPauses(ctx context.Context, a *ops.Admin, k store.Key, entries ...ops.Entry) {
	all, _ := a.Pauses(ctx) // The command's own reads report a store that is down.
	for _, p := range all.Of(k, entries...) {
		op.say("paused: %v", catalog.And.Join(p.Text(), p.Danger()))
	}
}

// printPause prints a pause, and the errors that have caused it.
func (op *operator) printPause(w io.Writer, p ops.Pause) {
	printFinding(w, op.pauseFinding(p))
	for _, same := range p.Errors {
		fmt.Fprintf(w, "  %d with %s\n", same.Count, describeError(same))
	}
	if len(p.Errors) > 0 {
		printStep(w, "to see one of them", op.SuggestFor("get", p.Errors[0].Oldest[0].Key.String()))
	} else if p.IsAutomatic() {
		fmt.Fprintln(w, "  no error is saved; see the consumers' logs")
	}
}

func (op *operator) pauseFinding(p ops.Pause) diag.Finding {
	resume := op.SuggestFor("resume", p.Topic)
	if p.Group != op.session.Config.Group() {
		resume = op.SuggestFor("resume", p.Topic, "--group", p.Group)
	}
	return doctor.Pause(p, op.findingWording(), resume)
}
