package oncall

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// NewLsCommand returns "dedupctl ls".
func NewLsCommand(t *cli.Tool) *cobra.Command {
	var ks keySelector
	var paths []string
	run := func(ctx context.Context, op *operator, args []string) error {
		wholeKey, err := ks.takeID(op, args)
		if len(wholeKey) > 0 {
			return cli.UsageError("ls accepts only a business ID; for a full key, use: " + op.SuggestFor("get", wholeKey[0]))
		}
		if err := cmp.Or(err, ks.Validate()); err != nil {
			return err
		}
		fields, err := newListedFields(op, paths, ks.Status)
		if err != nil {
			return err
		}
		op.fields = fields.values
		ks.warnOfMasking(op)
		return listKeys(ctx, op, ks.Selection, fields)
	}
	c, _ := newCommand(t, command{
		use: "ls [ID]", short: "List keys by status, topic, error or age",
		run: run, keys: &ks, onlyIDs: true, readOnly: true, csv: true,
	})
	c.Long = c.Short + ".\nDead entries are the open dead letters, as in the stuck command: one line per message,\n" +
		"dated by its last death. Those that were replayed, dismissed or marked as done are not listed.\n" +
		"In CSV, duplicates with equal --field values share a row."
	c.Flags().StringArrayVar(&paths, "field", nil,
		"add the value at `PATH` in each dead letter's JSON body, such as order.amount;\n"+
			"requires --status dead, and can be repeated")
	ks.selectionFlags(c)
	return c
}

// listKeys prints the selected keys while the store is scanned.
func listKeys(ctx context.Context, op *operator, selection ops.Selection, fields *listedFields) (err error) {
	a, dead, err := deadLettersToList(ctx, op, selection)
	if err != nil {
		return err
	}
	var factsOf func(ops.Entry) ops.ExportFacts
	if op.format == "csv" {
		if factsOf, err = a.ExportFacts(ctx, dead); err != nil {
			return err
		}
		describeExport(op, selection)
	}
	buffer := bufio.NewWriter(cli.Unescaped(op.Stdout)) // It may split a character, so it comes after the safeWriter.
	w := rowWriter{out: buffer, format: op.format, paths: fields.paths}
	watched := cli.IsTerminal(cli.Unescaped(op.Stdout))
	var merged deadLetterRows // They come last, and are printed even if other keys cannot be listed.
	defer func() { err = cmp.Or(merged.write(w), buffer.Flush(), err) }()
	if err := w.header(); err != nil {
		return err
	}
	empty := true
	var unseen error
	for e, err := range a.ListWith(ctx, selection, dead) {
		if errors.Is(err, catalog.RecordlessUnlisted) {
			unseen = catalog.RecordlessUnlisted
			break
		}
		empty = false
		switch {
		case err != nil:
		case op.format == "csv" && e.Status == ops.Dead && e.Message != nil:
			merged.add(e, fields.next(e), factsOf(e))
		default:
			err = w.row(e, fields.next(e))
		}
		if err == nil && watched {
			err = buffer.Flush()
		}
		if err != nil {
			return err
		}
	}
	if empty && selection.Error != "" && !strings.Contains(selection.Error, "*") {
		op.Warn(fmt.Errorf("--error matches only a whole error or its class: to search for a part, use --error %s",
			printable.ShellWord("*"+selection.Error+"*")))
	}
	unseen = errors.Join(unseen, fields.report(op),
		op.checkCoverage(ctx, a, selection.Topic), checkOmitted(ctx, a, selection))
	if empty {
		reason, err := checkUnmatchedID(ctx, a, selection)
		unseen = errors.Join(unseen, reason, err)
	}
	switch {
	case selection.Status == ops.Dead, selection.Status == "" && errors.Is(dead.Unseen, catalog.DeadLettersUnlisted):
		unseen = errors.Join(unseen, dead.Unseen)
	case op.session.WhyNoBroker() == nil || op.verbose():
		op.Warn(dead.Unseen) // All keys with a record are listed, but some may be dead letters.
	}
	return verdict("", unseen)
}

// describeExport says what a CSV file covers. The period has its offset, because Go silently takes a TZ such as CST-8
// for UTC.
func describeExport(op *operator, s ops.Selection) {
	if !s.Since.IsZero() || !s.Before.IsZero() {
		op.Note(fmt.Errorf("the list covers the period from %s until %s",
			cmp.Or(csvTime(s.Since), "the beginning"), cmp.Or(csvTime(s.Before), "now")))
	}
	if s.Status == ops.Dead {
		op.Note(errors.New("the list leaves out dead letters that were replayed, dismissed or marked as done"))
	}
}

// deadLettersToList reads the dead letters, unless they cannot affect the selection.
func deadLettersToList(ctx context.Context, op *operator, s ops.Selection) (*ops.Admin, ops.DeadLetters, error) {
	if s.Status == "" || s.Status == ops.Dead || s.Status == ops.Retrying {
		return op.deadLetters(ctx, s)
	}
	a, err := op.admin(ctx)
	return a, ops.DeadLetters{}, err
}
