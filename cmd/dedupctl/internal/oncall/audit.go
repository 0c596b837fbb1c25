package oncall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/toolconfig"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// auditStatuses are the values of --list.
var auditStatuses = []string{
	"done", "pending", "retrying", "dead", "dismissed", "filtered", "cannot_tell", "unaccounted", "all",
}

// unaccountedDoubt warns the operator that a message without a record may still have been handled.
const unaccountedDoubt = "unaccounted messages may have run without leaving a record, for example after a rollback " +
	"to a release without this library: check in your own database that they never ran"

// mayBeLost is the value of --list that includes all messages whose records a failover may have lost.
const mayBeLost = "cannot_tell,retrying"

// auditCommand is "dedupctl audit".
type auditCommand struct {
	ops.AuditOptions
	recheck time.Duration
	list    []string

	anyLost bool // see admin.AuditedMessage.Lost
}

// NewAuditCommand returns "dedupctl audit".
func NewAuditCommand(t *cli.Tool) *cobra.Command {
	var o auditCommand
	c, _ := newCommand(t, command{
		use: "audit", short: "Check that every recent message was handled",
		run: o.run, readOnly: true,
	})
	f := c.Flags()
	cli.SinceFlag(f, &o.Since, "1h", "check messages since this time")
	f.StringVar(&o.Topic, "topic", "", "check only this `TOPIC` (default: all of the group's topics)")
	f.IntVar(&o.Rate, "rate", 0, "maximum messages per second (default: no limit)")
	f.DurationVar(&o.recheck, "recheck", settings.AuditRecheck, "grace period before a message is unaccounted")
	f.StringSliceVar(&o.list, "list", nil,
		"list the messages with this `STATUS` (default: unaccounted): "+strings.Join(auditStatuses, ", "))
	cli.OneOf(c, "list", auditStatuses...)
	return c
}

func (o *auditCommand) validate(op *operator) error {
	switch {
	case o.recheck <= 0:
		return cli.UsageError("--recheck must be a positive duration, such as 1m")
	case o.Rate < 0:
		return cli.UsageError("--rate must not be negative")
	case slices.ContainsFunc(o.list, func(status string) bool { return !slices.Contains(auditStatuses, status) }):
		return cli.UsageError("--list must be one or more of " + strings.Join(auditStatuses, ", "))
	case op.session.OverGRPC:
		return catalog.NoAudit
	case op.session.Known.Doubt() != nil:
		return op.session.Known.Doubt()
	case op.session.WhyNoBroker() != nil:
		return op.session.WhyNoBroker()
	case op.session.Application != op.session.Config.KeyApplication():
		return cli.UsageError("audit checks a single consumer group: pass --group instead of --application")
	case o.Topic != "" && !slices.Contains(toolconfig.TopicNames(op.session.Config), o.Topic):
		return cli.UsageError("--topic must be one of the group's topics: " +
			strings.Join(toolconfig.TopicNames(op.session.Config), ", "))
	}
	return whyNoAudit(op, o.Topic)
}

// whyNoAudit returns an error if the tool cannot compute the keys or the fingerprints of a topic; "" means all.
func whyNoAudit(op *operator, topic string) error {
	names := op.session.TopicsWithFunctions(topic)
	if len(names) == 0 {
		return nil
	}
	broker := "rmqadmin.NewBroker(l, nameServers, rmqadmin.Options{})"
	if op.session.Config.UsesKafka() {
		broker = "l.Broker(kafkaClient)"
	}
	var text strings.Builder
	fmt.Fprintf(&text,
		`the audit of %s must run inside your service, because the key or the fingerprint is a Go function,
or an expression that dedupctl cannot evaluate. Using the service's store and its listener l:
  a, err := admin.New(records, admin.Options{Application: %q, Broker: %s})
  report, err := a.Audit(ctx, admin.AuditOptions{Since: time.Now().Add(-time.Hour)})
See docs/dedupctl.md#inside-your-service`, strings.Join(names, ", "), op.session.Application, broker)
	for _, name := range toolconfig.TopicNames(op.session.Config) {
		if topic == "" && !slices.Contains(names, name) {
			text.WriteString("\nYou can audit this topic from here: " + op.Suggest("audit", "--topic", name))
		}
	}
	return errors.New(text.String())
}

func (o *auditCommand) run(ctx context.Context, op *operator, _ []string) error {
	if err := o.validate(op); err != nil {
		return err
	}
	if err := op.session.OpenBroker(ctx); err != nil {
		return err
	}
	bar := cli.NewProgress(op.Stderr)
	op.session.Broker = progressBroker{op.session.Broker, bar}
	a, err := op.admin(ctx)
	if err != nil {
		return err
	}
	var errPrint error
	var first []ops.AuditedMessage // printed below the verdict; a full list is streamed instead
	if len(o.list) == 0 && op.verbose() {
		o.list = []string{"unaccounted"}
	}
	o.Each = func(m ops.AuditedMessage) {
		o.anyLost = o.anyLost || m.Lost
		switch {
		case slices.Contains(o.list, m.Status) || slices.Contains(o.list, "all"):
			bar.Clear()
			m.Stored = localtime.Of(m.Stored)
			errPrint = cmp.Or(errPrint, op.print(m, func(w io.Writer) { printAudited(w, m) }))
		case len(o.list) == 0 && m.Status == "unaccounted" && len(first) < examplesShown:
			first = append(first, m)
		}
	}
	found, err := a.Audit(settings.WithAuditRecheck(ctx, o.recheck), o.AuditOptions)
	bar.Clear()
	if err != nil {
		found.Unseen = append(found.Unseen, fmt.Errorf("the audit stopped early: %w", err))
	}
	if op.session.Known.Unused != nil && found.Done == 0 { // A done record proves that this is the correct store.
		found.Unseen = append(found.Unseen, op.session.Known.Unused)
	}
	errSummary := o.printSummary(op, found, first)
	op.sayPauses(ctx, a, store.Key{Topic: o.Topic})
	if found.Unaccounted > 0 {
		op.Warn(errors.New(unaccountedDoubt))
	}
	return errors.Join(errPrint, errSummary, op.verdictAfterTable(auditProblems(found), auditUnseen(found)))
}

// progressBroker displays the progress of each read from a broker.
type progressBroker struct {
	inspect.Broker
	bar *cli.Progress
}

func (b progressBroker) Read(ctx context.Context, ranges []inspect.Range, visit func(inspect.Message) bool) error {
	var read, total int
	for _, r := range ranges {
		total += int(r.To - r.From)
	}
	return b.Broker.Read(ctx, ranges, func(m inspect.Message) bool {
		read++
		b.bar.Show(read, total)
		return visit(m)
	})
}

func printAudited(w io.Writer, m ops.AuditedMessage) {
	line := fmt.Sprintf("%s  %s  %s  queue %s, offset %d, ID %q  %s",
		m.Status, cmp.Or(m.Key, m.Topic), localtime.Format(m.Stored), m.Queue, m.Offset, m.MessageID, m.Reason)
	fmt.Fprintln(w, strings.TrimSpace(line))
}

// auditedRange is a range of offsets in one queue, from From to just before To.
type auditedRange struct {
	Topic string `json:"topic"`
	Queue string `json:"queue"`
	From  int64  `json:"from"`
	To    int64  `json:"to"`
}

func (o *auditCommand) printSummary(op *operator, found ops.AuditReport, first []ops.AuditedMessage) error {
	summary := struct {
		ops.AuditReport
		Since  time.Time      `json:"since"`
		Queues []auditedRange `json:"queues"`
	}{found, localtime.Of(o.Since), []auditedRange{}}
	for _, r := range found.Ranges {
		summary.Queues = append(summary.Queues, auditedRange{r.Queue.Topic, r.Queue.Name, r.From, r.To})
	}
	return op.print(summary, func(w io.Writer) {
		fmt.Fprintf(w, "Messages since %s: %s.\n", localtime.Format(o.Since), auditHeadline(found))
		o.printSteps(w, op, found)
		if found.Pending+found.Retrying > 0 {
			printStep(w, "to check whether the unfinished ones are progressing", op.Suggest("stuck"))
		}
		printAuditCounts(w, found, op.verbose())
		for _, m := range first {
			printAudited(w, m)
		}
		if len(first) > 0 && len(first) < found.Unaccounted {
			fmt.Fprintf(w, "and %d more; --verbose lists all\n", found.Unaccounted-len(first))
		}
		for _, r := range summary.Queues {
			if r.From < r.To && op.verbose() {
				fmt.Fprintf(w, "checked %s, queue %s: offsets %d to %d\n", r.Topic, r.Queue, r.From, r.To-1)
			}
		}
	})
}

// auditHeadline returns a human-readable verdict for an audit.
func auditHeadline(found ops.AuditReport) string {
	var unless string
	if len(found.Unseen) > 0 {
		unless = "; the counts are incomplete"
	}
	switch unfinished := found.Pending + found.Retrying; {
	case auditProblems(found) != "":
		return auditProblems(found) + unless
	case found.CannotTell > 0:
		return fmt.Sprintf("the audit cannot determine the status of %d%s", found.CannotTell, unless)
	case len(found.Unseen) > 0:
		return "the audit could not check all of them; the counts are incomplete"
	case unfinished > 0:
		return fmt.Sprintf("%d not finished yet; the others are accounted for", unfinished)
	case found.Done+found.Dismissed+found.Filtered == 0:
		return "there are none"
	}
	return "all are accounted for"
}

func (o *auditCommand) printSteps(w io.Writer, op *operator, found ops.AuditReport) {
	topic := op.scope(op.session.Config.KeyApplication(), o.Topic)
	again := func(flags ...string) string {
		same := append([]string{"--since", localtime.Of(o.Since).Format(time.RFC3339)}, topic...)
		if o.Rate > 0 {
			same = append(same, "--rate", strconv.Itoa(o.Rate))
		}
		if o.recheck != settings.AuditRecheck {
			same = append(same, "--recheck", o.recheck.String())
		}
		return op.Suggest("audit", append(same, flags...)...)
	}
	if found.Dead > 0 {
		printStep(w, "to replay or dismiss the dead ones", op.Suggest("stuck", topic...))
	}
	if found.Unaccounted > 0 && op.session.CanReplay() {
		printStep(w, "to save the unaccounted ones", again("-o", "json")+" >audit.json")
		printStep(w, "then, to run them", op.Suggest("replay", "--from", "audit.json", "--reason", "WHY"))
	}
	if o.anyLost && op.session.Records.Traits().HasTransactions && op.session.CanReplay() {
		printStep(w, "to save the ones whose records may be lost", again("--list", mayBeLost, "-o", "json")+" >lost.json")
		printStep(w, "then, to run them", op.Suggest("replay", "--from", "lost.json", "--reason", "WHY"))
	}
	if found.CannotTell > 0 && !slices.Contains(o.list, "cannot_tell") {
		printStep(w, "to list the ones to check in your own database", again("--list", "cannot_tell"))
	}
}

// printAuditCounts prints the number of messages with each status. It leaves out zeros unless verbose is true.
func printAuditCounts(w io.Writer, found ops.AuditReport, verbose bool) {
	line := func(name string, n int) {
		if n > 0 || verbose {
			fmt.Fprintf(w, "%s:\t%d\n", name, n)
		}
	}
	line("done", found.Done)
	line("pending", found.Pending)
	line("retrying", found.Retrying)
	line("dead", found.Dead)
	line("dismissed", found.Dismissed)
	line("filtered", found.Filtered)
	line("unaccounted", found.Unaccounted)
	line("cannot tell", found.CannotTell)
	for _, reason := range slices.Sorted(maps.Keys(found.Reasons)) {
		fmt.Fprintf(w, "  %d: %s\n", found.Reasons[reason], reason)
	}
}

// auditProblems returns the number of each kind of problem, or "" if there is none.
func auditProblems(found ops.AuditReport) string {
	var problems []string
	if found.Unaccounted > 0 {
		problems = append(problems, fmt.Sprintf("%d unaccounted", found.Unaccounted))
	}
	if found.Dead > 0 {
		problems = append(problems, fmt.Sprintf("%d dead", found.Dead))
	}
	return strings.Join(problems, ", ")
}

// auditUnseen returns why an audit may have missed a problem, or nil.
func auditUnseen(found ops.AuditReport) (unseen error) {
	if found.CannotTell > 0 {
		unseen = fmt.Errorf("cannot determine the status of %d", found.CannotTell)
	}
	for _, text := range catalog.Tool.Texts(found.Unseen) { // The causes must not decide the exit code.
		unseen = errors.Join(unseen, errors.New(text))
	}
	return unseen
}
