package oncall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/doctor"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// stuckFlags define what counts as stuck. The stuck and doctor commands share them and their report, so they agree.
type stuckFlags struct {
	topic     string
	olderThan time.Duration
	given     func(flag string) bool
}

// stuckCommand is "dedupctl stuck".
type stuckCommand struct{ stuckFlags }

// NewStuckCommand returns "dedupctl stuck".
func NewStuckCommand(t *cli.Tool) *cobra.Command {
	var o stuckCommand
	c, _ := newCommand(t, command{
		use: "stuck", short: "Show messages that need attention, and the commands to resolve them",
		run: o.run, readOnly: true,
	})
	c.Flags().StringVar(&o.topic, "topic", "", "only messages of this `TOPIC`")
	o.olderThanFlag(c)
	return c
}

func (o *stuckFlags) olderThanFlag(c *cobra.Command) {
	o.given = c.Flags().Changed
	c.Flags().DurationVar(&o.olderThan, "older-than", 5*time.Minute, fmt.Sprintf("how long before a running or retrying "+
		"key counts as stuck, an ordered queue as blocked, and a backlog as stalled;\n"+
		"without this flag, a queue is blocked after %v and a backlog is stalled "+
		"after %v", settings.BlockedAfter, settings.StalledAfter))
}

// olderThanOr returns the value of --older-than if it was given, and otherwise d.
func (o *stuckFlags) olderThanOr(d time.Duration) time.Duration {
	if o.given("older-than") {
		return o.olderThan
	}
	return d
}

// stuckReport is the output of "dedupctl stuck".
type stuckReport struct {
	ops.Survey
	Blocked             ops.Blocked `json:"blocked"`
	DeadLetters         []ops.Entry `json:"dead_letters"`
	RetryingDeadLetters []ops.Entry `json:"retrying_dead_letters,omitempty"`
	Complete            bool        `json:"complete"`         // every source was read
	Lag                 []ops.Lag   `json:"lag"`              // of the topics in which messages wait
	Silent              []string    `json:"silent,omitempty"` // the consumers that have stopped reporting
	Paused              ops.Pauses  `json:"paused,omitempty"`

	dead    ops.DeadLetters
	lags    []ops.Lag // of all topics
	errLag  error     // why lags may be incomplete
	errList error     // why blocked queues or running and retrying keys may be missing
}

// stuckCount is the number of messages or keys that need attention for one reason.
type stuckCount struct {
	what string
	n    int
	why  string
}

// counts returns the number of each kind of stuck message, the worst kind first.
func (r *stuckReport) counts() []stuckCount {
	return []stuckCount{
		{"messages that block a queue", len(r.Blocked.Queues), "the messages behind them have to wait"},
		{"open dead letters", len(r.DeadLetters), "their orders have not been handled"},
		{"running too long", r.Running.Count, "their handlers may be hung"},
		{"retrying", r.Retrying.Count + len(r.RetryingDeadLetters), "they become dead letters if they keep failing"},
	}
}

// problems returns the number of each kind of finding, or "" if there is none.
func (r *stuckReport) problems() string {
	unconsumed := stuckCount{what: "waiting without a consumer"}
	stalled := stuckCount{what: "topics with a stalled backlog"}
	for _, l := range r.Lag {
		if l.Stalled != nil {
			stalled.n++
		} else if l.NoConsumer {
			unconsumed.n += int(l.Messages)
		}
	}
	silent := stuckCount{what: "consumers that have stopped reporting", n: len(r.Silent)}
	overdue := stuckCount{what: "topics paused beyond their safe limit"}
	automatic := stuckCount{what: "topics paused automatically"}
	for _, p := range r.Paused {
		if p.Overdue {
			overdue.n++
		}
		if p.IsAutomatic() {
			automatic.n++
		}
	}
	var parts []string
	for _, c := range append([]stuckCount{overdue, automatic, silent, unconsumed, stalled}, r.counts()...) {
		if c.n > 0 {
			parts = append(parts, fmt.Sprintf("%s: %d", c.what, c.n))
		}
	}
	return strings.Join(parts, "; ")
}

// read finds the messages that need attention. It returns an error only if the store fails.
func (o *stuckFlags) read(ctx context.Context, op *operator) (*ops.Admin, *stuckReport, error) {
	errBroker := op.tryBroker(ctx)
	a, err := op.admin(ctx)
	if err != nil {
		return nil, nil, err
	}
	pauses, err := a.Pauses(ctx)
	if err != nil {
		return nil, nil, err
	}
	r := &stuckReport{Paused: pauses.Of(store.Key{Topic: o.topic})}
	r.Survey, err = a.Survey(ctx, o.topic, o.olderThan)
	if err != nil {
		return nil, nil, err
	}
	r.Blocked, err = a.Blocked(ctx, o.topic, o.olderThanOr(settings.BlockedAfter))
	if err != nil {
		return nil, nil, err
	}
	r.errList = errors.Join(unlistedQueues(r.Blocked), errors.Join(r.Unseen...))
	r.errLag = o.readLag(ctx, op, a, r)
	// The dead letters come last, so that they are not in memory while the steps above read the inventory.
	r.dead, err = op.readDeadLetters(ctx, a, ops.Selection{Topic: o.topic}, errBroker)
	if err != nil {
		return nil, nil, err
	}
	r.DeadLetters = r.dead.Open
	r.RetryingDeadLetters = r.dead.Retrying
	return a, r, nil
}

// readLag adds the lag of the topics and the silent consumers to the report, and returns why more messages may wait.
func (o *stuckFlags) readLag(ctx context.Context, op *operator, a *ops.Admin, r *stuckReport) error {
	if !op.session.SelectsOwnKeys() {
		return nil // the list of dead letters says that the broker was not read
	}
	after := o.olderThanOr(settings.StalledAfter)
	silent, errSilent := a.Silent(ctx, after)
	r.Silent = silent
	lags, err := a.Lag(ctx, after)
	for _, l := range lags {
		if o.topic != "" && l.Topic != o.topic {
			continue
		}
		r.lags = append(r.lags, l)
		if l.Messages > 0 || l.Stalled != nil {
			r.Lag = append(r.Lag, l)
		}
	}
	return cmp.Or(err, errSilent)
}

func (o *stuckCommand) run(ctx context.Context, op *operator, _ []string) error {
	a, r, err := o.read(ctx, op)
	if err != nil {
		return err
	}
	errPauses := a.AddPauseErrors(ctx, r.Paused)
	unseen := errors.Join(op.checkCoverage(ctx, a, o.topic), r.dead.Unseen, r.errLag, r.errList, errPauses)
	r.Complete = unseen == nil
	if op.session.OtherClient && !a.HasBroker() {
		op.Note(errors.New("the consumers use another client, so messages waiting in the broker are not visible"))
	}
	if op.format == "json" {
		op.checker = nil // It refers to all that was read about the dead letters, and so does r.dead.
		r.dead = ops.DeadLetters{}
		return op.verdictAfterTable(r.problems(), unseen, r.writeJSON(op.Stdout))
	}
	err = op.print(r, func(w io.Writer) {
		o.printVerdict(w, op, r)
		for _, p := range r.Paused {
			op.printPause(w, p)
		}
		if len(r.Silent) > 0 {
			printFinding(w, doctor.Silent(r.Silent))
		}
		printBlocked(w, op, r.Blocked)
		for _, l := range r.Lag {
			if f := doctor.Lag(l); f.Level != diag.Fine || op.verbose() {
				printFinding(w, f)
			}
		}
		printSurvey(ctx, w, op, r.Survey, len(r.Blocked.Queues) > 0)
		printRetryingDeadLetters(w, op, r.RetryingDeadLetters, r.Blocked.Alone)
		o.printDeadLetters(ctx, w, op, r.dead)
	})
	return op.verdictAfterTable(r.problems(), unseen, err)
}

// writeJSON writes the report as one line. It encodes one dead letter at a time, because there can be 100,000.
func (r *stuckReport) writeJSON(w io.Writer) error {
	rest := *r
	rest.DeadLetters = []ops.Entry{}
	return cli.WriteJSONWithList(w, rest, "dead_letters", r.DeadLetters)
}

func (o *stuckCommand) printVerdict(w io.Writer, op *operator, r *stuckReport) {
	switch {
	case r.problems() != "":
		fmt.Fprintln(w, "Stuck:", r.problems())
		return
	case !r.Complete:
		fmt.Fprintln(w, "Nothing is stuck in the sources that could be read.")
		return
	case len(r.Paused) > 0:
		fmt.Fprintln(w, "Nothing is stuck, but consumption is paused.")
		return
	}
	fmt.Fprintf(w, "Nothing is stuck. No dead letter is open, and no key has been running or retrying for %v.\n",
		o.olderThan)
	if op.session.CanAudit("") {
		printStep(w, "to find messages that no consumer has received", op.Suggest("audit"))
	}
	if op.verbose() || op.session.OtherClient {
		fmt.Fprintln(w, "Dead letters that are over 14 days old may be missing if all consumers were down for a week.")
	}
}

// printBlocked prints the blocked queues, each with the command that moves its first message aside.
func printBlocked(w io.Writer, op *operator, b ops.Blocked) {
	for _, q := range b.Queues {
		fmt.Fprintln(w)
		printBlockedQueue(w, q)
		printMoveAside(w, op, "to move it aside", q.Application, q.Queue, q.MessageID)
	}
}

// printMoveAside prints the command that dead-letters the first message of an ordered queue.
func printMoveAside(w io.Writer, op *operator, when, application, queue, messageID string) {
	if op.mayChange(w) {
		flags := append(op.scope(application, ""), "--queue", queue, "--reason", "WHY")
		printStep(w, when, op.SuggestFor("dead-letter", messageID, flags...))
	}
}

// unlistedQueues returns an error if consumers have more blocking messages than they list.
func unlistedQueues(b ops.Blocked) error {
	if b.More == 0 {
		return nil
	}
	return fmt.Errorf("the list of blocked queues and Kafka keys omits the newest %d", b.More)
}

// printSurvey prints the running and the retrying keys, with the command for the oldest of each.
func printSurvey(ctx context.Context, w io.Writer, op *operator, survey ops.Survey, anyBlocked bool) {
	var unlessBlocking string
	if anyBlocked {
		unlessBlocking = ", and it blocks no queue"
	}
	if g := survey.Running; g.Count > 0 {
		fmt.Fprintf(w, "\n%d running too long, or held by a consumer that is gone\n", g.Count)
		printSome(w, g.Oldest, g.Count)
		fmt.Fprintln(w, "  if it hangs, restart its process")
		// A transaction, or a handler that kept running after a release, holds no claim that could be released.
		holdsClaim := func(e ops.Entry) bool { return e.Record.Status == store.StatusRunning }
		if i := slices.IndexFunc(g.Oldest, holdsClaim); i >= 0 {
			release := op.SuggestFor("release", g.Oldest[i].Key.String(), "--reason", "WHY")
			when := "or, only if it stops when canceled (a wrapped callback never gets canceled)" + unlessBlocking
			op.offer(ctx, w, when, release, ops.Release, g.Oldest[i])
		}
	}
	if g := survey.Retrying; g.Count > 0 {
		fmt.Fprintf(w, "\n%d retrying\n", g.Count)
		for _, same := range survey.RetryErrors {
			fmt.Fprintf(w, "  %d with %s\n", same.Count, describeError(same))
		}
		printSome(w, g.Oldest, g.Count)
		oldest := g.Oldest[0]
		if oldest.Key.ID != "" {
			printStep(w, "fix the cause before the next retry; to see the error", op.SuggestFor("get", oldest.Key.String()))
		}
		if m := oldest.Message; m != nil { // It is alone in an ordered queue.
			printMoveAside(w, op, "to stop its retries", oldest.Key.Application, m.Queue, m.ID)
		}
	}
}

// printRetryingDeadLetters prints the dead letters whose replays have not finished, however recent those replays are.
func printRetryingDeadLetters(w io.Writer, op *operator, dead []ops.Entry, alone []ops.BlockedQueue) {
	if len(dead) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%d retrying after a replay\n", len(dead))
	printSome(w, dead[:min(len(dead), examplesShown)], len(dead))
	printStep(w, "to check the progress of the first one", op.SuggestFor("get", dead[0].Key.String()))
	i := slices.IndexFunc(alone, func(q ops.BlockedQueue) bool { return q.Key == dead[0].Key.String() })
	if i >= 0 {
		printMoveAside(w, op, "to stop its retries", alone[i].Application, alone[i].Queue, alone[i].MessageID)
	}
}

func (o *stuckCommand) printDeadLetters(ctx context.Context, w io.Writer, op *operator, dead ops.DeadLetters) {
	forAll := func(verb string, example ops.Entry, flags ...string) string {
		scope := op.scope(cmp.Or(op.session.Application, example.Key.Application), o.topic)
		return op.Suggest(verb, slices.Concat([]string{"--status", "dead"}, flags, scope, []string{"--reason", "WHY"})...)
	}
	for _, g := range dead.GroupInPlace() {
		oldest := g.Oldest[0]
		shown := g.Oldest
		if !op.verbose() {
			shown = shown[:min(g.Count, examplesShown)]
		}
		fmt.Fprintf(w, "\n%d dead: %s\n", g.Count, describeError(g))
		printSome(w, shown, g.Count)
		if len(shown) < g.Count {
			fmt.Fprintln(w, "  --verbose lists all")
		}
		if hint := errorTextHint(oldest); hint != "" {
			fmt.Fprintln(w, "  error text:", hint)
		}
		similar := confusedWith(oldest, dead.Retrying, dead.Open)
		several := g.Count > 1 && g.Error != ""
		replayable := op.session.CanReplay() && slices.ContainsFunc(g.Oldest, canRun)
		switch {
		case replayable && dead.ReplayTogether: // The command follows the last group.
		case replayable && several:
			replay := forAll("replay", oldest, "--error", g.Error)
			op.offer(ctx, w, "to run all when the cause is fixed", replay, ops.Replay, g.Oldest...)
		default:
			op.printHowToRun(ctx, w, oldest, similar, o.topic)
		}
		dismiss := op.suggestDismissal(oldest, similar, o.topic)
		switch {
		case several:
			op.offer(ctx, w, "if they do not need to run",
				forAll("dismiss", oldest, "--error", g.Error), ops.Dismiss, g.Oldest...)
		case g.Count > 1:
			op.offer(ctx, w, "if the first one does not need to run", dismiss, ops.Dismiss, oldest)
			fmt.Fprintln(w, "  to select several by a word in their error text, use --status dead --error '*WORD*'")
		default:
			op.offer(ctx, w, "if it does not need to run", dismiss, ops.Dismiss, oldest)
		}
	}
	if dead.ReplayTogether && op.session.CanReplay() {
		fmt.Fprintln(w, "\nThese dead letters must run in their order.")
		op.offer(ctx, w, "to replay them together", forAll("replay", dead.Open[0]), ops.Replay, dead.Open...)
	}
}

// describeError returns the error of a group, if possible in the form that --error accepts.
func describeError(g ops.Group) string { return cmp.Or(g.Error, g.Class+" (various other texts)") }
