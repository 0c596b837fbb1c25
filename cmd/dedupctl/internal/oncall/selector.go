package oncall

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/target"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/masking"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// keySelector holds the flags that select keys.
type keySelector struct{ ops.Selection }

func (ks *keySelector) topicFlag(c *cobra.Command) {
	c.Flags().StringVar(&ks.Topic, "topic", "", "only keys of this `TOPIC`")
}

func (ks *keySelector) selectionFlags(c *cobra.Command) {
	ks.topicFlag(c)
	f := c.Flags()
	f.StringVar((*string)(&ks.Status), "status", "", fmt.Sprint("only keys with this `STATUS`: ", ops.Statuses()))
	f.StringVar(&ks.Error, "error", "", "only keys with this last `ERROR`, as stuck prints it, or of this class;\n"+
		"* matches any text, as in '*declined*', and # matches one value")
	f.Var(cli.TimeLimit(&ks.Before), "older-than", "only keys that got their status before `WHEN`:\n"+
		"a duration such as 2d, a date such as 2026-03-14 (its local midnight), or a time such as 09:30")
	f.Var(cli.TimeLimit(&ks.Since), "newer-than", "only keys that got their status at or after `WHEN`")
	cli.OneOf(c, "status", ops.Statuses()...)
}

// Validate returns an error if the flags are invalid, or cannot match any key.
func (ks *keySelector) Validate() error {
	switch {
	case ks.Since.After(time.Now()):
		return cli.UsageError("--newer-than is in the future: check the date and the time zone")
	case !ks.Before.IsZero() && !ks.Since.Before(ks.Before):
		return cli.UsageError("--newer-than must be earlier than --older-than: they are the start and the end of the period")
	}
	return ks.Selection.Validate()
}

// takeID treats an argument that is not a full key as the business ID, and returns the arguments that are left.
func (ks *keySelector) takeID(op *operator, args []string) ([]string, error) {
	switch {
	case len(args) == 0:
		return nil, nil
	case args[0] == "": // an unset variable in a script must not select all keys
		return nil, cli.UsageError("the ID must not be empty")
	case op.errMeaning != nil:
		return nil, op.errMeaning
	case op.meaning.Note != nil:
		op.Note(op.meaning.Note)
	}
	if op.meaning.IsKey() {
		return args, nil
	}
	ks.ID = args[0]
	return nil, nil
}

// checkUnmatchedID returns the reason if a selection is empty because the key settings cannot produce its ID.
func checkUnmatchedID(ctx context.Context, a *ops.Admin, s ops.Selection) (reason, _ error) {
	if brokerMessageID.MatchString(s.ID) {
		return nil, nil
	}
	mismatch, err := a.CheckID(ctx, store.Key{Topic: s.Topic, ID: s.ID})
	if err != nil || mismatch.Reason == nil {
		return nil, err
	}
	if found, _ := a.Find(ctx, s.Topic, s.ID); len(found) > 0 { // Another filter has excluded its record.
		return nil, nil
	}
	return mismatch.Reason, nil
}

// checkPadding returns a warning for an ID that starts or ends with a space or an invisible character, or starts with
// an apostrophe. The ID is never trimmed, because a real key can have such characters, and the trimmed ID would then be
// a different order.
func checkPadding(id string) error {
	if strings.HasPrefix(id, "'") {
		return errors.New("the ID starts with an apostrophe, which the CSV export adds; remove it, unless it is " +
			"part of the key")
	}
	before, after, _ := strings.Cut(id, printable.Trim(id))
	if before+after == "" {
		return nil
	}
	return fmt.Errorf("the ID starts or ends with a space or an invisible character (%+q); remove it, unless it is "+
		"part of the key", before+after)
}

// warnOfMasking explains why an --error that was copied from the log misses the saved errors.
func (ks *keySelector) warnOfMasking(op *operator) {
	if masking.HasValue(ks.Error) {
		op.Warn(errors.New("--error contains a value, but saved errors have # instead: copy the error from stuck, " +
			"or pass an ID to select one order"))
	}
}

// key returns the one key that the argument spells out, or the zero key if there are only filters.
func (ks *keySelector) key(op *operator, args []string) (store.Key, error) {
	switch {
	case len(args) > 0 && ks.Selection != ops.Selection{Topic: ks.Topic}:
		return store.Key{}, cli.UsageError("a KEY cannot be combined with flags that select keys")
	case len(args) > 0:
		op.session.Application = target.EveryApplication
		k := op.meaning.Key
		if ks.Topic != "" && ks.Topic != k.Topic {
			return k, cli.UsageError("the topic in KEY does not match --topic")
		}
		return k, nil
	case *ks == keySelector{}:
		return store.Key{}, errNoKeyGiven
	}
	return store.Key{}, ks.Validate()
}

func (ks *keySelector) byID() bool {
	return ks.ID != "" && ks.Selection == ops.Selection{Topic: ks.Topic, ID: ks.ID}
}

// searchLimits bound a search for messages. A timeout of 0 forbids the search.
type searchLimits struct {
	timeout time.Duration
	depth   int
}

// selectEntries connects to the store and reads the entries of the selected keys.
func (ks *keySelector) selectEntries(
	ctx context.Context, op *operator, args []string, limits searchLimits,
) (*ops.Admin, []ops.Entry, error) {
	k, err := ks.key(op, args)
	if err != nil {
		return nil, nil, err
	}
	a, err := op.admin(ctx)
	switch {
	case err != nil:
		return nil, nil, err
	case k != store.Key{}:
		e, err := a.Get(ctx, k)
		return a, []ops.Entry{e}, err
	case ks.byID():
		entries, err := a.Find(ctx, ks.Topic, ks.ID)
		if errors.Is(err, errors.ErrUnsupported) && limits.timeout > 0 && op.session.OpenBroker(ctx) == nil {
			return findByMessages(ctx, op, store.Key{Topic: ks.Topic, ID: ks.ID}, limits)
		}
		return a, entries, err
	}
	op.Warn(checkOmitted(ctx, a, ks.Selection))
	entries, more, err := a.Select(ctx, ks.Selection)
	if more {
		err = cli.UsageError(fmt.Sprintf("more than %d keys match: narrow the selection with --older-than", len(entries)))
	}
	return a, entries, err
}

// findByMessages takes the tags of a business ID from its messages, for a store that cannot be listed.
func findByMessages(
	ctx context.Context, op *operator, k store.Key, limits searchLimits,
) (*ops.Admin, []ops.Entry, error) {
	a, err := op.admin(ctx)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, limits.timeout)
	defer cancel()
	entries, err := a.FindByMessages(ctx, k, limits.depth)
	return a, entries, err
}
