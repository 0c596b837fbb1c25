package oncall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/target"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const errNoRecord cli.ProblemError = "no record: a message with this key would run"

// getCommand is "dedupctl get".
type getCommand struct {
	keys   keySelector
	bodies bool
	searchLimits

	related ops.Related // of the argument, unless that is a full key
}

// NewGetCommand returns "dedupctl get".
func NewGetCommand(t *cli.Tool) *cobra.Command {
	var g getCommand
	c, _ := newCommand(t, command{
		use: "get ID|KEY|MESSAGE-ID", short: "Show what happened to an order: its record and its messages",
		run: g.run, keys: &g.keys, readOnly: true,
	})
	g.keys.topicFlag(c)
	f := c.Flags()
	f.BoolVar(&g.bodies, "body", false, "also print the first 64 KiB of each message's body, and the results of steps")
	f.DurationVar(&g.timeout, "timeout", settings.SearchTimeout, "how long to search for messages; 0: only the record")
	f.IntVar(&g.depth, "depth", settings.ReplayDepth, "how many of the latest messages to search in each queue")
	return c
}

// run prints an existing record before it searches the broker, which may be slow or down.
func (g *getCommand) run(ctx context.Context, op *operator, args []string) error {
	args, err := g.keys.takeID(op, args)
	switch {
	case err != nil:
		return err
	case len(args) == 0 && g.keys.ID == "":
		return errNoKeyGiven
	case g.timeout < 0 || g.depth < 1:
		return cli.UsageError("--timeout must not be negative, and --depth must be at least 1")
	}
	ctx = ops.ForLookup(ctx)
	a, entries, err := g.keys.selectEntries(ctx, op, args, g.searchLimits)
	if a != nil && len(args) == 0 && (err == nil || errors.Is(err, errors.ErrUnsupported)) {
		entries, _ = a.AddForgotten(ctx, entries, g.keys.Topic, g.keys.ID) // The operators' notes are optional.
	}
	if a != nil && len(args) == 0 && (err == nil || len(entries) > 0 || errors.Is(err, errors.ErrUnsupported)) {
		g.related = a.Related(ctx, g.keys.Topic, g.keys.ID, entries)
	}
	var result error
	switch {
	case len(entries) > 0 && (errors.Is(err, inspect.ErrIncomplete) || errors.Is(err, errors.ErrUnsupported)):
		result = err
	case a != nil && errors.Is(err, errors.ErrUnsupported):
		printRelated(op, g.related)
		return errors.Join(err, op.checkCoverage(ctx, a, g.keys.Topic))
	case err != nil:
		return err
	}
	k := store.Key{Topic: g.keys.Topic, ID: g.keys.ID}
	switch {
	case len(args) > 0:
		k = entries[0].Key
	case op.session.Application != target.EveryApplication:
		k.Application = op.session.Application
	}
	op.sayPauses(ctx, a, k, entries...)
	if keyexpr.IsUnset(k.ID) && (op.format == "json" || !slices.ContainsFunc(entries, isKnown)) {
		op.Note(catalog.UnsetID) // Otherwise it is printed with the record.
	}
	noted := slices.ContainsFunc(entries, hasNote)
	if noted || slices.ContainsFunc(entries, isKnown) {
		if err := g.printRecords(ctx, op, entries); err != nil {
			return err
		}
	}
	if !slices.ContainsFunc(entries, isKnown) {
		return cmp.Or(result, g.showWithoutRecord(ctx, op, a, k, noted))
	}
	if slices.ContainsFunc(entries, func(e ops.Entry) bool { return e.Status != ops.Absent }) {
		op.warnOfCoverage(ctx, a, entries, "") // the key may have run before a loss, too
	}
	anyDead := slices.ContainsFunc(entries, func(e ops.Entry) bool { return e.Status == ops.Dead })
	return cmp.Or(g.printMessages(ctx, op, g.findMessages(ctx, op, k, anyDead)), result)
}

// isKnown reports whether the store or a cache knows the status of a key.
func isKnown(e ops.Entry) bool { return e.Status != ops.Absent || e.Cached != "" }

func hasNote(e ops.Entry) bool { return e.Operator != "" }

// showMessageID prints the records and the messages that were found for a message ID.
func (g *getCommand) showMessageID(ctx context.Context, op *operator, a *ops.Admin, list messageList) error {
	list.Related.Topics = nil // A message ID is not a field of a key.
	entries, err := a.EntriesOf(ctx, list.found)
	switch {
	case err != nil:
		return err
	case len(entries) == 0:
		op.say("this is a message ID, and the message has no readable key")
	case slices.ContainsFunc(entries, isKnown):
		op.say("this is a message ID; its key's record is shown below")
		err = g.printRecords(ctx, op, entries)
	default:
		op.say("this is a message ID, and its key has no record; to see what that means: %s",
			op.SuggestFor("get", entries[0].Key.String()))
		err = g.printRecords(ctx, op, slices.DeleteFunc(entries, func(e ops.Entry) bool { return !hasNote(e) }))
	}
	return cmp.Or(err, g.printMessages(ctx, op, list))
}

// showWithoutRecord reports that k has no record, unless k.ID turns out to be a message ID, and then lists its
// messages. The exit code is 1 only if the missing record proves that the key did not run within the retention. noted
// is true if the key was printed with an operator's note.
func (g *getCommand) showWithoutRecord(
	ctx context.Context, op *operator, a *ops.Admin, k store.Key, noted bool,
) error {
	coverage, doubt := op.readCoverage(ctx, a, k.Application, k.Topic)
	listedAsDead, errUnlisted := a.CheckAbsent(ctx, k)
	list := g.findMessages(ctx, op, k, listedAsDead)
	hasKey := func(m inspect.Message) bool { return m.Key.Bounded().ID == k.Bounded().ID }
	if len(list.found) > 0 && !slices.ContainsFunc(list.found, hasKey) {
		return g.showMessageID(ctx, op, a, list)
	}
	if len(list.found) == 0 && !noted && doubt == nil && g.related.Count == 0 && checkPadding(g.keys.ID) != nil {
		return cli.UsageError("no record has the ID with its apostrophe, space or invisible character: unless that is " +
			"part of the key, try again without it")
	}
	check := a.CheckID
	if op.meaning.IsKey() {
		check = a.CheckKey
	}
	mismatch, err := check(ctx, k)
	if err != nil {
		return err
	}
	var result error = errNoRecord
	mayBeRunning := !list.Complete
	if len(list.found) > 0 {
		mayBeRunning = slices.ContainsFunc(list.found, func(m inspect.Message) bool { return !m.Dead })
	}
	switch {
	case g.related.Count > 0:
		op.say("no record has this ID as its whole key, but the order may have run under another key")
		return cmp.Or[error](g.printMessages(ctx, op, list), cli.Printed(cli.ErrIncomplete))
	case mismatch.Reason != nil:
		op.say("no record, but the order may have run: %s", op.Text(mismatch.Reason))
		return cmp.Or[error](g.printMessages(ctx, op, list), cli.Printed(cli.ErrIncomplete))
	case doubt != nil:
		result = cli.ErrIncomplete
		op.say("no record, but the order may have run: %v", doubt)
		op.say("  next: check your own database before you replay or resend it")
	case mayBeRunning && op.session.Records.Traits().HasTransactions:
		op.say("no record, but the order may be running: an open transaction is not visible until its consumer reports it")
		op.say("  otherwise a message with this key would run")
	case !noted:
		op.say("%v", errNoRecord)
	}
	if mismatch.Note != nil {
		op.say("  %s", op.Text(mismatch.Note))
	}
	mayBeWaiting := len(list.found) > 0 && !slices.ContainsFunc(list.found, isDeadLetter)
	if mayBeWaiting && op.session.CanAudit(list.found[0].Key.Topic) {
		since := localtime.Of(list.found[0].Sent.Add(-time.Minute)).Format(time.RFC3339)
		op.say("  its message may be waiting or skipped, or may have run without leaving a record; to find out: %s",
			op.Suggest("audit", "--since", since, "--topic", list.found[0].Key.Topic))
	}
	if len(list.found) == 0 && list.Complete && doubt == nil && !listedAsDead && mismatch.Note == nil {
		op.say("  next: ask the producer whether and when it sent the order")
	}
	if len(list.found) == 0 && (op.verbose() || brokerMessageID.MatchString(k.ID)) {
		op.say("The ID was treated as a business key. If it is a message ID, this result says nothing about that message.")
	}
	explainMissingRecord(ctx, op, a, coverage, k.Topic)
	return cmp.Or(g.printMessages(ctx, op, list), verdict("", errUnlisted), cli.Printed(result))
}

// brokerMessageID matches the message IDs that RocketMQ clients generate, and Kafka message IDs.
var brokerMessageID = regexp.MustCompile(`^([0-9A-Fa-f]{32,}|\d+@\d+)$`)

// explainMissingRecord prints why an order may have run although its key has no record and the store has lost no data.
// The record may have expired, its transaction may still be open, or the handler may have run while the store was down.
// Without --verbose, it prints a reason only if the age of the store or the topic's settings make it likely.
func explainMissingRecord(ctx context.Context, op *operator, a *ops.Admin, coverage ops.Coverage, topic string) {
	retentions, err := a.Retentions(ctx, topic)
	if err != nil {
		op.Warn(err)
		return
	}
	shortest := slices.Min(slices.Collect(maps.Values(retentions)))
	oldEnough := !coverage.Since.IsZero() && time.Since(coverage.Since) > shortest
	if oldEnough || op.verbose() {
		op.say("A record may have expired: a done key is kept for %s.", describeRetentions(retentions))
	}
	runsUnprotected := func(t config.Topic) bool {
		policy := op.session.Config.PolicyOf(t)
		return cmp.Or(topic, t.Name) == t.Name && (policy.OnStoreDown == dedup.RunUnprotected || policy.Mode == dedup.Shadow)
	}
	if slices.ContainsFunc(op.session.Config.Topics, runsUnprotected) || op.verbose() {
		op.say("A run may have no record while its transaction is open, or if it ran while the store was down.")
	}
}

// printRecords prints the entries of a business ID.
func (g *getCommand) printRecords(ctx context.Context, op *operator, entries []ops.Entry) error {
	g.followReplays(ctx, op, entries)
	for i, e := range entries {
		if g.bodies {
			e = e.WithResults()
		}
		err := op.print(e, func(w io.Writer) {
			if i > 0 {
				fmt.Fprintln(w)
			}
			describe(w, e)
			if e.Status == ops.Corrupt && op.mayChange(w) {
				printStep(w, "if your own database shows a run", op.SuggestFor("mark-done", e.Key.String(), "--reason", "WHY"))
				fmt.Fprintln(w, "  otherwise remove the record with the forget command; an order that has run would run twice")
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// followReplays queries the broker about replays that have no run in the store. If that fails, the entries say so.
func (g *getCommand) followReplays(ctx context.Context, op *operator, entries []ops.Entry) {
	anySent := slices.ContainsFunc(entries, func(e ops.Entry) bool { return !e.ReplaySent().IsZero() })
	if !anySent || g.timeout == 0 || op.session.WhyNoBroker() != nil {
		return
	}
	if err := op.session.OpenBroker(ctx); err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, g.timeout)
	defer cancel()
	if a, err := op.admin(ctx); err == nil {
		a.FollowReplays(ctx, entries)
	}
}

// describeRetentions formats the result of Admin.Retentions.
func describeRetentions(byTopic map[string]time.Duration) string {
	if retention, ok := byTopic[""]; ok {
		return fmt.Sprintf("the retention of its topic, %v by default", retention)
	}
	var parts []string
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		parts = append(parts, fmt.Sprintf("%v in %s", byTopic[topic], topic))
	}
	return strings.Join(parts, ", ")
}

// describe prints an entry for "dedupctl get", with one line for each field that has a value.
func describe(w io.Writer, e ops.Entry) {
	line := func(known bool, name, format string, args ...any) {
		if known {
			fmt.Fprintf(w, "%s:\t%s\n", name, fmt.Sprintf(format, args...))
		}
	}
	r := e.Record
	line(true, "key", "%v", e.Key)
	line(e.Status == ops.Absent, "status", "no record")
	line(e.Status != ops.Absent && e.Since.IsZero(), "status", "%s", statusSince(e))
	line(!e.Since.IsZero(), "status", "%s (%v)", statusSince(e), rounded(e.Age))
	line(r.Attempt > 0, "attempts", "at most %d", r.Attempt)
	line(e.Owner != "", "owner", "%s", owner(e))
	line(e.InTransaction(), "transaction", "open, according to its consumer; the record appears when it commits")
	line(e.ReplayState() != nil, "replay", "sent at %s, %s", localtime.Format(e.ReplaySent()), e.ReplayState())
	line(r.LeaseLeft > 0, "lease", "ends %s (in %v)", localtime.Format(e.LeaseEnds), rounded(r.LeaseLeft))
	if e.Status == ops.Done && isConflict(e) {
		line(true, "conflict", "another message with this key had a different fingerprint")
	} else {
		line(e.Error != "", "last error", "%s", e.Error)
	}
	line(e.UnsetID() != nil, "warning", "%v", e.UnsetID())
	line(e.ErrorText != "", "error text", "%s", markTruncated(e.ErrorText))
	line(e.Status != ops.Done && errorTextHint(e) != "", "error text", "%s", errorTextHint(e))
	for _, s := range e.Steps() {
		line(true, "step", "%s", describeStep(s))
	}
	line(e.Operator != "", "operator", "%s (%s)", e.Operator, localtime.Format(e.OperatorAt))
	line(r.ExpiresIn > 0, "expires", "%s (in %v)", localtime.Format(e.Expires), rounded(r.ExpiresIn))
	line(!e.NextTry.IsZero(), "next try", "%s", localtime.Format(e.NextTry))
	line(e.Shards != nil, "shards", "%s", e.Shards)
	line(true, "next delivery", "%s", e.NextDelivery())
}

// rounded rounds a duration to whole seconds, and to at least one.
func rounded(d time.Duration) time.Duration { return max(d.Round(time.Second), time.Second) }
