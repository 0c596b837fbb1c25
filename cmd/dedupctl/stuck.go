package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
)

func (t *tool) stuck() *cobra.Command {
	var topic string
	var olderThan time.Duration
	c, _ := t.inspect("stuck", "Show the keys that need a person, and the commands that help",
		func(ctx context.Context, op *operator, _ []string) error {
			a, err := op.admin(ctx)
			if err != nil {
				return err
			}
			survey, err := a.Survey(ctx, topic, olderThan)
			if err != nil {
				return err
			}
			return op.print(survey, func(w io.Writer) { op.printSurvey(w, survey, topic, olderThan) })
		})
	c.Flags().StringVar(&topic, "topic", "", "only keys of this `TOPIC`")
	c.Flags().DurationVar(&olderThan, "older-than", 5*time.Minute, "when a running or retrying key counts as stuck")
	return c
}

func (op *operator) printSurvey(w io.Writer, survey admin.Survey, topic string, olderThan time.Duration) {
	group := func(g admin.Group, what, when, verb, keys string) {
		if g.Count == 0 {
			return
		}
		fmt.Fprintf(w, "%d %s\n", g.Count, what)
		printSome(w, g.Oldest, g.Count)
		fmt.Fprintf(w, "  %s: dedupctl %s -c %s %s --reason WHY\n\n", when, verb, shellQuote(op.file), keys)
	}
	group(survey.Running, "running for long, or held by a consumer that is gone", "if it hangs", "release", "KEY")
	group(survey.Retrying, "retrying", "if no retry comes", "replay", "KEY")
	for _, g := range survey.Dead {
		keys := "--status dead --error " + shellQuote(g.Error)
		if op.application == "" || op.application != op.config.KeyApplication() {
			keys += " --application " + shellQuote(cmp.Or(op.application, g.Oldest[0].Key.Application))
		}
		if topic != "" {
			keys += " --topic " + shellQuote(topic)
		}
		group(g, "dead: "+g.Error, "these are dead letters; when the cause is fixed", "replay", keys)
	}
	if survey.Running.Count+survey.Retrying.Count+len(survey.Dead) == 0 {
		fmt.Fprintf(w, "No key is dead, or has been running or retrying for %v.\n", olderThan)
		fmt.Fprintln(w, "For messages without a record, look at the broker's lag and its dead-letter queue.")
	}
}

// printSome prints up to three entries, and how many of the total are left out.
func printSome(w io.Writer, entries []admin.Entry, of int) {
	entries = entries[:min(len(entries), 3)]
	for _, e := range entries {
		fmt.Fprintf(w, "  %v  %s  %s\n", e.Key, statusSince(e), owner(e))
		printSteps(w, e)
	}
	if of > len(entries) {
		fmt.Fprintf(w, "  and %d more\n", of-len(entries))
	}
}
