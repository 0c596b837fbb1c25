package oncall

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/storeadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/doctor"
)

// doctorCommand is "dedupctl doctor".
type doctorCommand struct{ stuckFlags }

// NewDoctorCommand returns "dedupctl doctor".
func NewDoctorCommand(t *cli.Tool) *cobra.Command {
	var o doctorCommand
	c, _ := newCommand(t, command{
		use: "doctor", short: "Check the configuration, the store, the broker and the consumers",
		run: o.run, readOnly: true, checksSettings: true,
	})
	o.olderThanFlag(c)
	c.Long = c.Short + ".\n" +
		"It exits with 1 if there is a problem, otherwise with 4 if something could not be checked, or with 0.\n" +
		"Whatever stuck reports as stuck is a problem. It writes test records, unless its account is read-only."
	return c
}

func (o *doctorCommand) run(ctx context.Context, op *operator, _ []string) error {
	all := op.session.Examine()
	for _, check := range []func(context.Context, *operator) []diag.Finding{checkStore, checkBroker} {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		all = append(all, check(ctx, op)...)
		cancel()
	}
	return printDiagnosis(op, append(all, o.checkStuck(ctx, op)...))
}

// printDiagnosis prints a verdict and then the findings, the worst first. It returns the result of doctor.
func printDiagnosis(op *operator, all []diag.Finding) error {
	byLevel := map[string][]diag.Finding{}
	for _, f := range all {
		byLevel[f.Level] = append(byLevel[f.Level], f)
	}
	text := "No problem found"
	var result error
	switch {
	case len(byLevel[diag.Problem]) > 0:
		text = "Action required"
		result = cli.ProblemError(text)
	case len(byLevel[diag.Unknown]) > 0:
		text = "No problem found, but not everything could be checked"
		result = cli.ErrIncomplete
	}
	var counts []string
	var shown []diag.Finding
	for _, level := range []string{diag.Problem, diag.Unknown, diag.Warning, diag.Note, diag.Fine} {
		if n := len(byLevel[level]); n > 0 {
			counts = append(counts, fmt.Sprintf("%s: %d", level, n))
		}
		if level != diag.Fine || op.verbose() {
			shown = append(shown, byLevel[level]...)
		}
	}
	op.say("%s (%s).", text, strings.Join(counts, ", "))
	for _, f := range shown {
		if err := op.print(f, func(w io.Writer) { printFinding(w, f) }); err != nil {
			return err
		}
	}
	if result == nil {
		return nil
	}
	return cli.Printed(result)
}

// findingWording returns the wording of doctor's findings. With -o json, their commands have no connection flags.
func (op *operator) findingWording() catalog.Wording {
	if op.format == "json" {
		return catalog.Tool
	}
	return op.Wording()
}

func checkStore(ctx context.Context, op *operator) []diag.Finding {
	all := storeadmin.Examine(ctx, op.session.Config.Store, op.session.Records)
	_ = op.session.OpenBroker(ctx) // checkBroker reports the error.
	a, err := op.admin(ctx)
	if err != nil {
		return append(all, diag.Unchecked("consumers", err))
	}
	return slices.Concat(all, storeadmin.ExamineMemory(ctx, op.session.Config.Store),
		doctor.Examine(ctx, a, op.session.Records, op.session.Config.ShortestLease(), op.findingWording()))
}

func checkBroker(ctx context.Context, op *operator) []diag.Finding {
	if op.session.WhyNoBroker() != nil || op.session.OtherClient {
		return nil // The checks before this one have reported why.
	}
	if err := op.session.OpenBroker(ctx); err != nil {
		return []diag.Finding{diag.Unchecked("broker", err)}
	}
	return op.session.Broker.(diag.Examiner).Examine(ctx)
}

// checkStuck turns the report of "dedupctl stuck" into findings of doctor.
func (o *doctorCommand) checkStuck(ctx context.Context, op *operator) (all []diag.Finding) {
	const check = "stuck"
	if _, err := op.admin(ctx); err != nil {
		return nil // checkStore has reported why
	}
	_, r, err := o.read(ctx, op)
	if err != nil {
		return []diag.Finding{diag.Unchecked(check, err)}
	}
	var flags []string
	if o.given("older-than") {
		flags = []string{"--older-than", o.olderThan.String()}
	}
	unseen := errors.Join(r.dead.Unseen, r.errList)
	for _, c := range r.counts() {
		if c.n > 0 || unseen == nil {
			all = append(all, diag.Found(check, "%s: %d", c.what, c.n).
				If(c.n > 0, diag.Problem, c.why, op.Suggest("stuck", flags...)))
		}
	}
	if unseen != nil {
		all = append(all, diag.Found(check, "some messages may be missing: %s", op.findingWording().Text(unseen)).
			If(true, diag.Unknown, "their orders would go unnoticed",
				"correct the other findings; otherwise see the permissions in docs/rocketmq.md or docs/kafka.md"))
	}
	for _, p := range r.Paused {
		all = append(all, op.pauseFinding(p))
	}
	if len(r.Silent) > 0 {
		all = append(all, doctor.Silent(r.Silent))
	}
	for _, l := range r.lags {
		all = append(all, doctor.Lag(l))
	}
	if r.errLag != nil {
		all = append(all, diag.Unchecked("lag", r.errLag))
	}
	return all
}
