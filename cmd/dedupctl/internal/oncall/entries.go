package oncall

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// examplesShown is how many messages of one kind stuck and audit print without --verbose. A change of more entries
// groups its results.
const examplesShown = 10

// printSome prints the entries, and how many of the total are left out.
func printSome(w io.Writer, entries []ops.Entry, of int) {
	for _, e := range entries {
		fmt.Fprintf(w, "  %s  %s  %s", nameOf(e), statusSince(e), owner(e))
		if !e.NextTry.IsZero() {
			fmt.Fprint(w, "  next try at ", localtime.Format(e.NextTry))
		}
		if e.Message != nil && e.Message.Note != nil {
			fmt.Fprintf(w, "  (%s)", e.Message.Note)
		}
		fmt.Fprintln(w)
		if e.ErrorText != "" {
			fmt.Fprintln(w, "    error text:", markTruncated(e.ErrorText))
		}
		printSteps(w, e)
	}
	if of > len(entries) {
		fmt.Fprintf(w, "  and %d more\n", of-len(entries))
	}
}

// nameOf returns the key of an entry, after its message ID if it represents a message. The ID may come from a file, so
// its control characters are escaped.
func nameOf(e ops.Entry) string {
	if e.Message == nil {
		return e.Key.String()
	}
	return printable.Line(e.Message.ID) + "  " + e.Key.String()
}

// printSteps prints the saved steps of a key below its line in a list.
func printSteps(w io.Writer, e ops.Entry) {
	for _, s := range e.Steps() {
		fmt.Fprintln(w, "    step", describeStep(s))
	}
}

// statusSince formats the status and the time when it started. For a running key whose start time is unknown, it shows
// how long the key has been running at least.
func statusSince(e ops.Entry) string {
	switch {
	case !e.Since.IsZero():
		return fmt.Sprintf("%s since %s", e.Status, localtime.Format(e.Since))
	case e.Status == ops.Running:
		return fmt.Sprintf("%s for at least %v", e.Status, e.Age.Truncate(time.Second))
	}
	return string(e.Status)
}

// describeStep formats a step as its name, its status in parentheses and its result, if that was asked for.
func describeStep(s ops.Step) string {
	return strings.TrimSpace(fmt.Sprintf("%s (%s) %s", s.Name, s.Status, s.Result))
}

func owner(e ops.Entry) string {
	if e.OwnerGone {
		return e.Owner + "(gone)"
	}
	return cmp.Or(e.Owner, "-")
}

func printBlockedQueue(w io.Writer, q ops.BlockedQueue) {
	state := "is blocked"
	if q.Alone {
		state = "has had only this message"
	}
	fmt.Fprintf(w, "queue %s %s since %s in %s\n", q.Queue, state, localtime.Format(q.Since), q.Process)
	fmt.Fprintf(w, "  message %s  %s\n  %s", q.MessageID, cmp.Or(q.Key, "(no key)"), q.Why)
	if q.Error != "" {
		fmt.Fprint(w, "; last error: ", q.Error)
	}
	if !q.NextTry.IsZero() {
		fmt.Fprint(w, "; next try at ", localtime.Format(q.NextTry))
	}
	fmt.Fprintln(w)
	if q.ErrorText != "" {
		fmt.Fprintln(w, "  error text:", markTruncated(q.ErrorText))
	}
}

func printFinding(w io.Writer, f diag.Finding) {
	oneLine := func(text string) string { return strings.ReplaceAll(text, "\n", "; ") }
	f.What = oneLine(f.What) // It may quote a server or another client.
	f.Why = oneLine(f.Why)
	f.Fix = oneLine(f.Fix)
	fmt.Fprintf(w, "%-8s %s: %s\n", f.Level, f.Check, f.What)
	if f.Level != diag.Fine {
		fmt.Fprintf(w, "%8s why: %s\n%8s fix: %s\n", "", f.Why, "", f.Fix)
	}
}

// markTruncated adds a note to a saved error text that has reached its maximum length.
func markTruncated(text string) string {
	if utf8.RuneCountInString(text) < errortext.MaxLength {
		return text
	}
	return text + "… (see the consumer's log)"
}
