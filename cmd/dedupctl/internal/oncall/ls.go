package oncall

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// NewLsCommand returns "dedupctl ls".
func NewLsCommand(t *cli.Tool) *cobra.Command {
	var ks keySelector
	run := func(ctx context.Context, op *operator, args []string) error {
		wholeKey, err := ks.takeID(op, args)
		if len(wholeKey) > 0 {
			return cli.UsageError("ls accepts only a business ID; for a full key, use: " + op.SuggestFor("get", wholeKey[0]))
		}
		if err := cmp.Or(err, ks.Validate()); err != nil {
			return err
		}
		ks.warnOfMasking(op)
		return listKeys(ctx, op, ks.Selection)
	}
	c, _ := newCommand(t, command{
		use: "ls [ID]", short: "List keys by status, topic, error or age",
		run: run, keys: &ks, onlyIDs: true, readOnly: true,
	})
	c.Long = c.Short + ".\nDead entries are the open dead letters, as in the stuck command: one line per message."
	ks.selectionFlags(c)
	return c
}

// listRow has fixed widths, because a row is printed before the later ones are known.
const listRow = "%-40v  %-10v  %-29v  %-24v  %v\n"

// listKeys prints the selected keys while the store is scanned.
func listKeys(ctx context.Context, op *operator, selection ops.Selection) (err error) {
	a, dead, err := deadLettersToList(ctx, op, selection)
	if err != nil {
		return err
	}
	buffer := bufio.NewWriter(cli.Unescaped(op.Stdout)) // It may split a character, so it comes after the safeWriter.
	w := cli.Escaped(buffer)
	watched := cli.IsTerminal(cli.Unescaped(op.Stdout))
	defer func() { err = cmp.Or(buffer.Flush(), err) }()
	if op.format == "table" {
		fmt.Fprintf(w, listRow, "KEY", "STATUS", "SINCE", "OWNER", "LAST ERROR")
	}
	empty := true
	var unseen error
	for e, err := range a.ListWith(ctx, selection, dead) {
		if errors.Is(err, catalog.RecordlessUnlisted) {
			unseen = catalog.RecordlessUnlisted
			break
		}
		empty = false
		if err == nil {
			err = printRow(w, op, e)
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
	unseen = errors.Join(unseen, op.checkCoverage(ctx, a, selection.Topic), checkOmitted(ctx, a, selection))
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

// deadLettersToList reads the dead letters, unless they cannot affect the selection.
func deadLettersToList(ctx context.Context, op *operator, s ops.Selection) (*ops.Admin, ops.DeadLetters, error) {
	if s.Status == "" || s.Status == ops.Dead || s.Status == ops.Retrying {
		return op.deadLetters(ctx, s)
	}
	a, err := op.admin(ctx)
	return a, ops.DeadLetters{}, err
}

func printRow(w io.Writer, op *operator, e ops.Entry) error {
	if op.format == "json" {
		return cli.WriteJSON(w, e)
	}
	last := cmp.Or(e.Error, "-")
	if e.Message != nil {
		last += "  (message " + e.Message.ID + ")"
	}
	if e.ErrorText != "" {
		last += "  " + e.ErrorText
	}
	_, err := fmt.Fprintf(w, listRow, e.Key, e.Status, localtime.Format(e.Since), owner(e), last)
	return err
}
