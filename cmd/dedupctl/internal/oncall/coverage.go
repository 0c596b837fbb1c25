package oncall

import (
	"context"
	"errors"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

var errCompact = errors.New("the store uses compact records, so only keys that completed in the last 30 seconds are " +
	"listed as done; to get, forget or replay an older one, pass its full key")

// checkCoverage is readCoverage for a command that lists or counts what the store has. If the store is only new, it
// prints a note and returns nil.
func (op *operator) checkCoverage(ctx context.Context, a *ops.Admin, topic string) error {
	_, err := op.readCoverage(ctx, a, "", topic)
	if errors.As(err, new(newStoreError)) {
		op.Note(err)
		return nil
	}
	return err
}

// newStoreError indicates that records may be missing only because consumers started using the store recently.
type newStoreError string

func (e newStoreError) Error() string { return string(e) }

// readCoverage returns an error with the reason if records for the application and topic may be missing. Either may be
// "". A loss that is older than the retention is only a warning, with --verbose.
func (op *operator) readCoverage(
	ctx context.Context, a *ops.Admin, application, topic string,
) (ops.Coverage, error) {
	c, err := a.Coverage(ctx, application, topic)
	switch {
	case op.session.Known.Doubt() != nil:
		return c, op.session.Known.Doubt()
	case err != nil:
		return c, err
	case c.IsNew():
		return c, newStoreError(c.Warning())
	case !c.Complete:
		return c, errors.New(c.Warning())
	case c.Warning() != "" && op.verbose():
		op.Warn(errors.New(c.Warning()))
	}
	return c, nil
}

// warnOfCoverage warns if earlier records of the entries may be missing. If all entries have a record, it does not warn
// merely because consumers started using the store recently.
func (op *operator) warnOfCoverage(ctx context.Context, a *ops.Admin, entries []ops.Entry, topic string) {
	_, err := op.readCoverage(ctx, a, applicationOf(entries), topic)
	onlyNew := errors.As(err, new(newStoreError))
	absent := func(e ops.Entry) bool { return e.Status == ops.Absent }
	if !onlyNew || op.verbose() || len(entries) == 0 || slices.ContainsFunc(entries, absent) {
		op.Warn(err)
	}
}

// applicationOf returns the application that all entries share, or "".
func applicationOf(entries []ops.Entry) (application string) {
	for _, e := range entries {
		if application != "" && application != e.Key.Application {
			return ""
		}
		application = e.Key.Application
	}
	return application
}

// checkOmitted returns errCompact if the store cannot list all done keys of the selection.
func checkOmitted(ctx context.Context, a *ops.Admin, selection ops.Selection) error {
	if a.OmitsDone(ctx, selection) {
		return errCompact
	}
	return nil
}
