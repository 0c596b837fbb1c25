package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/report"
)

var errNoRecord = errors.New("no record: a message with this key would run")

func (t *tool) get() *cobra.Command {
	var ks keySelector
	c, _ := t.operate("get [KEY]", "Show the record of a key, and what its next delivery will get",
		func(ctx context.Context, op *operator, args []string) error {
			if len(args) == 0 && ks.ID == "" {
				return errNoKeyGiven
			}
			_, entries, err := op.selectEntries(ctx, &ks, args)
			if err == nil && (len(entries) == 0 || entries[0].Status == admin.Absent && entries[0].Cached == "") {
				return errNoRecord
			}
			for i := 0; i < len(entries) && err == nil; i++ {
				err = op.print(entries[i], func(w io.Writer) { describe(w, entries[i]) })
			}
			return err
		})
	c.Example = "  dedupctl get -c consumer.yaml billing:orders:paid:A42\n  dedupctl get -c consumer.yaml --id A42"
	ks.keyFlags(c)
	ks.tagFlag(c)
	return c
}

// describe prints an entry for "dedupctl get", with one line for each field that has a value.
func describe(w io.Writer, e admin.Entry) {
	line := func(known bool, name, format string, args ...any) {
		if known {
			fmt.Fprintf(w, "%s:\t%s\n", name, fmt.Sprintf(format, args...))
		}
	}
	r := e.Record
	line(true, "key", "%v", e.Key)
	line(e.Age == 0, "status", "%s", e.Status)
	line(e.Age > 0, "status", "%s since %s (%v)", e.Status, report.FormatTime(e.Since), rounded(e.Age))
	line(r.Attempt > 0, "attempts", "%d", r.Attempt)
	line(e.Owner != "", "owner", "%s", owner(e))
	line(r.LeaseLeft > 0, "lease", "ends %s (in %v)", report.FormatTime(e.LeaseEnds), rounded(r.LeaseLeft))
	line(e.Error != "", "last error", "%s", e.Error)
	line(e.Operator != "", "operator", "%s (%s)", e.Operator, report.FormatTime(e.OperatorAt))
	line(r.ExpiresIn > 0, "expires", "%s (in %v)", report.FormatTime(e.Expires), rounded(r.ExpiresIn))
	line(true, "next delivery", "%s", e.NextDelivery())
}

func (t *tool) ls() *cobra.Command {
	var ks keySelector
	c, _ := t.operate("ls", "List keys by status, topic, error or age",
		func(ctx context.Context, op *operator, _ []string) error { return op.list(ctx, ks.Selection) })
	c.Example = "  dedupctl ls -c consumer.yaml --status dead --newer-than 3h"
	ks.selectionFlags(c)
	return c
}

// list prints the selected keys while the store is scanned. The columns have fixed widths, because later rows are
// not known yet.
func (op *operator) list(ctx context.Context, selection admin.Selection) (err error) {
	if err := selection.Validate(); err != nil {
		return err
	}
	a, err := op.admin(ctx)
	if err != nil {
		return err
	}
	w, watched := bufio.NewWriter(op.stdout), isTerminal(op.stdout)
	defer func() { err = cmp.Or(err, w.Flush()) }()
	const row = "%-40v  %-10v  %-29v  %-24v  %v\n"
	if op.format == "table" {
		fmt.Fprintf(w, row, "KEY", "STATUS", "SINCE", "OWNER", "LAST ERROR")
	}
	for e, err := range a.List(ctx, selection) {
		switch {
		case err != nil:
		case op.format == "json":
			err = json.NewEncoder(w).Encode(e)
		default:
			_, err = fmt.Fprintf(w, row, e.Key, e.Status, report.FormatTime(e.Since), owner(e), cmp.Or(e.Error, "-"))
		}
		if err == nil && watched {
			err = w.Flush()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func owner(e admin.Entry) string {
	if e.OwnerGone {
		return e.Owner + "(gone)"
	}
	return cmp.Or(e.Owner, "-")
}

// rounded rounds a duration to whole seconds, and to at least one.
func rounded(d time.Duration) time.Duration { return max(d.Round(time.Second), time.Second) }
