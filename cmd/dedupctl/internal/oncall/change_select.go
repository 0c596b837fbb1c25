package oncall

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/textfile"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// selectTargets returns the keys or the messages that a command changes.
func (o *changeCommand) selectTargets(
	ctx context.Context, op *operator, args []string,
) (*ops.Admin, []ops.Entry, error) {
	replays := o.Action == ops.Replay && len(args) == 0
	switch {
	case o.from != "":
		return o.selectFromFile(ctx, op, args)
	case o.Action == ops.Dismiss && len(args) > 0:
		return nil, nil, cli.UsageError("dismiss accepts a message ID or a business ID, not a full key")
	case o.Action == ops.Dismiss && o.keys == keySelector{}:
		return nil, nil, cli.UsageError("MESSAGE-ID is required, or pass --status dead to select all: see " +
			op.Suggest("stuck"))
	case replays && o.MessageID != "" && o.keys.ID == "":
		o.keys.ID = o.MessageID
		return o.selectDeadLetters(ctx, op)
	case o.Action == ops.Dismiss, replays && o.MessageID == "" && o.keys.Status == ops.Dead:
		return o.selectDeadLetters(ctx, op)
	}
	a, entries, err := o.keys.selectEntries(ctx, op, args, o.searchLimits())
	if errors.Is(err, catalog.RecordlessUnlisted) {
		o.unseen = catalog.RecordlessUnlisted
		if len(entries) == 0 {
			return a, nil, verdict("", o.unseen)
		}
		err = nil
	}
	if err == nil && len(entries) > 0 && len(args) == 0 && o.keys.ID == "" {
		o.unseen = errors.Join(o.unseen, checkUnselected(ctx, op, a, o.keys.Selection, entries))
	}
	noRecord := len(entries) == 0 && (err == nil || errors.Is(err, errors.ErrUnsupported))
	if !noRecord || !replays || o.MessageID != "" || !o.keys.byID() {
		return a, entries, err
	}
	// The ID may belong to a message, or to a dead letter that has outlived its record.
	withBroker, dead, errDead := o.selectDeadLetters(ctx, op)
	if errors.Is(errDead, errNoDeadLetter) {
		return a, nil, err
	}
	return withBroker, dead, errDead
}

// checkUnselected returns an error if a filter matches open dead letters whose keys it has not selected. It selects
// records, and a dead letter can outlive its record.
func checkUnselected(ctx context.Context, op *operator, a *ops.Admin, s ops.Selection, selected []ops.Entry) error {
	if s.Status != "" && s.Status != ops.Dead {
		return nil
	}
	dead, err := a.DeadLetters(ctx, s)
	keys := map[store.Key]bool{}
	for _, e := range selected {
		keys[e.Key.Bounded()] = true
	}
	left := slices.DeleteFunc(dead.Open, func(e ops.Entry) bool { return keys[e.Key.Bounded()] })
	if err != nil || len(left) == 0 {
		return err
	}
	return fmt.Errorf("the filter left out open dead letters that have no matching record (%d, such as %s): pass the "+
		"full key of each, or dismiss them; see %s", len(left), nameOf(left[0]), op.Suggest("ls", "--status", "dead"))
}

// checkTyped returns an error if the argument has no record, and seems not to be the key of the order that was meant.
func (o *changeCommand) checkTyped(ctx context.Context, op *operator, a *ops.Admin, entries []ops.Entry) error {
	var reason, err error
	switch {
	case len(entries) == 0:
		reason, err = checkUnmatchedID(ctx, a, o.keys.Selection)
	case op.meaning.IsKey() && op.session.Consumes(op.meaning.Key):
		reason, err = a.CheckChange(ctx, o.Change, entries[0])
	}
	if err != nil || reason == nil {
		return err
	}
	return cli.UsageError("nothing was changed, because " + op.Text(reason))
}

var errNoDeadLetter = errors.New("no matching open dead letter was found")

// selectDeadLetters returns the open dead letters that the flags select.
func (o *changeCommand) selectDeadLetters(ctx context.Context, op *operator) (*ops.Admin, []ops.Entry, error) {
	if err := o.keys.Validate(); err != nil {
		return nil, nil, err
	}
	a, dead, err := op.deadLetters(ctx, o.keys.Selection)
	if err != nil {
		return nil, nil, err
	}
	selected := dead.All()
	if o.Action == ops.Dismiss && o.keys.ID == "" { // A dead letter that is being retried cannot be dismissed.
		selected = dead.Open
	}
	if len(selected) == 0 {
		var hint error
		if o.MessageID == "" && len(dead.Dismissed) == 0 {
			hint, _ = checkUnmatchedID(ctx, a, o.keys.Selection) // The command fails anyway.
		}
		return nil, nil, errors.Join(fmt.Errorf("%w: see %s", errNoDeadLetter, op.Suggest("stuck")), hint,
			verdict("", dead.Unseen))
	}
	if o.keys.ID == "" {
		o.unseen = dead.Unseen
	}
	if o.Action == ops.Dismiss { // A dead letter in the broker does not prove that the store is correct.
		o.unseen = errors.Join(o.unseen, op.session.Known.Unused)
	}
	var names []string
	for _, e := range selected {
		if o.keys.ID != "" && e.Message.ID == o.keys.ID {
			names = append(names, fmt.Sprintf("%s (%v)", e.Message.Name, e.Key))
		}
	}
	if len(names) > 1 {
		return nil, nil, cli.UsageError("several messages have this ID; pass one of these instead: " +
			strings.Join(names, ", "))
	}
	return a, selected, nil
}

// lostWarning explains what to check before passing --lost, and what happens otherwise.
const lostWarning = "The store may have lost the records of these orders. A replay is safe only for a transaction " +
	"handler, whose work was lost along with them. First check that the orders are missing from your own database, and " +
	"that the handler does not call services, send messages or write outside its transaction, because any such side " +
	"effect would happen twice. If you are sure, add --lost."

// selectFromFile returns the messages listed in the --from file.
func (o *changeCommand) selectFromFile(
	ctx context.Context, op *operator, args []string,
) (*ops.Admin, []ops.Entry, error) {
	if len(args) > 0 || o.keys != (keySelector{}) || o.MessageID != "" {
		return nil, nil, cli.UsageError("--from cannot be combined with another selection")
	}
	input := op.Stdin
	if o.from != "-" {
		f, err := os.Open(o.from)
		if err != nil {
			return nil, nil, cli.UsageError("--from: " + err.Error())
		}
		defer f.Close() //nolint:errcheck // The file is only read.
		input = f
	}
	entries, anyLost, err := readAudited(textfile.NewReader(input), o.EffectsLost)
	if err != nil {
		return nil, nil, cli.UsageError("--from must be the JSON output of an audit: " + err.Error() +
			"\nTo replay a CSV export, run replay KEY --message-id ID with the key and message_id of each row. " +
			"The key alone can send another row's message.")
	}
	ofOtherConsumer := func(e ops.Entry) bool { return e.Key.ID != "" && !op.session.Consumes(e.Key) }
	if slices.ContainsFunc(entries, ofOtherConsumer) {
		return nil, nil, cli.UsageError("--from contains a key whose application, topic or tag does not match the consumer's")
	}
	switch {
	case len(entries) == 0 && o.EffectsLost:
		return nil, nil, errors.New("--from contains no lost messages: run the audit with --list " + mayBeLost)
	case len(entries) == 0 && anyLost:
		return nil, nil, cli.UsageError("nothing was sent. " + lostWarning)
	case len(entries) == 0:
		return nil, nil, errors.New("--from contains no unaccounted messages")
	case !o.NeverRan && !o.EffectsLost && !o.DryRun:
		text := "nothing was sent. " + op.Text(ops.NeverRanWarning)
		if op.session.SearchesShards() {
			text += " " + op.Text(catalog.MarkDoneOnShards)
		}
		return nil, nil, cli.UsageError(text)
	case !o.NeverRan && !o.EffectsLost:
		op.Warn(cli.UsageError("the replay itself would be rejected. " + op.Text(ops.NeverRanWarning)))
	}
	a, err := op.admin(ctx)
	return a, entries, err
}

// Limits on the --from file.
const (
	maxListed     = 100_000
	maxNameBytes  = 4 << 10  // topic, queue, message ID and key of an entry together
	maxValueBytes = 16 << 20 // An audit's summary lists every queue.
)

// auditEntry is a JSON object in the --from file.
type auditEntry struct {
	Status, Topic, Queue, Key string
	Offset                    int64
	MessageID                 string `json:"message_id"`
	Lost                      bool
}

func (m auditEntry) selected(lost bool) bool {
	if lost {
		return m.Lost
	}
	return m.Status == "" || m.Status == "unaccounted"
}

// readAudited returns an entry for each unaccounted message in the JSON output of an audit, without duplicates. If lost
// is true, it returns the lost messages instead. anyLost reports whether the output contains any lost message.
func readAudited(input io.Reader, lost bool) (entries []ops.Entry, anyLost bool, _ error) {
	seen := map[ops.MessageRef]bool{}
	n := 0
	for value, err := range jsonValues(input) {
		n++
		m := auditEntry{Offset: -1}
		if err == nil && json.Unmarshal(value, &m) != nil {
			err = errors.New("is not an audit entry")
		}
		if err != nil {
			return nil, false, fmt.Errorf("entry %d %w", n, err)
		}
		anyLost = anyLost || m.Lost
		ref := ops.MessageRef{ID: m.MessageID, Topic: m.Topic, Queue: m.Queue, Offset: m.Offset}
		names := m.Topic + m.Queue + m.MessageID + m.Key
		switch {
		case m.MessageID == "" || !m.selected(lost) || seen[ref]:
			continue
		case m.Topic == "" || m.Queue == "" || m.Offset < 0 || m.Offset == math.MaxInt64:
			return nil, false, fmt.Errorf("entry %d is missing its topic, queue or offset", n)
		case len(names) > maxNameBytes || !printable.Is(m.Topic, m.Queue):
			return nil, false, fmt.Errorf("entry %d has a control character or a name that is too long", n)
		case len(entries) == maxListed:
			return nil, false, fmt.Errorf("the file lists more than %d messages: split it up", maxListed)
		}
		seen[ref] = true
		k, _ := store.ParseKey(m.Key) // The replay rejects a message whose key is different or missing.
		k.Topic = m.Topic
		entries = append(entries, ops.Entry{Key: k, Status: ops.Absent, Message: &ref})
	}
	return entries, anyLost, nil
}

// jsonValues returns the JSON values in a stream. It replaces an array, as jq -s prints it, with its elements.
func jsonValues(input io.Reader) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		limited := &io.LimitedReader{R: input}
		decoder := json.NewDecoder(limited)
		for {
			limited.N = maxValueBytes
			values := make([]json.RawMessage, 1)
			err := decoder.Decode(&values[0])
			if err == nil && values[0][0] == '[' {
				err = json.Unmarshal(bytes.Clone(values[0]), &values)
			}
			_, isSyntax := errors.AsType[*json.SyntaxError](err)
			switch {
			case err != nil && limited.N == 0:
				err = fmt.Errorf("is larger than %d MiB: split an array with jq -c '.[]'", maxValueBytes>>20)
			case errors.Is(err, io.EOF):
				return
			case isSyntax: // Its text quotes the file.
				err = errors.New("is not JSON in UTF-8, or in UTF-16 with a byte order mark")
			case err != nil:
				err = fmt.Errorf("could not be read: %w", err)
			}
			if err != nil {
				yield(nil, err)
				return
			}
			for _, value := range values {
				if !yield(value, nil) {
					return
				}
			}
		}
	}
}
