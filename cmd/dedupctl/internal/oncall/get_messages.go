package oncall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// messageList is the last line of "dedupctl get -o json".
type messageList struct {
	Messages []listedMessage `json:"messages"`
	Complete bool            `json:"complete"`
	Error    string          `json:"error,omitempty"` // why the list is not complete

	// OpenDeadLetters is the number of the key's open dead letters. It is nil if none were found or the number is unknown.
	OpenDeadLetters *int `json:"open_dead_letters,omitempty"`

	Retrying  []ops.Entry `json:"retrying_dead_letters,omitempty"`
	Dismissed []ops.Entry `json:"dismissed_dead_letters,omitempty"`

	Related ops.Related `json:"related,omitzero"`

	found       []inspect.Message
	searched    bool
	notSearched string      // why not; "" if the operator turned the search off
	dead        []ops.Entry // the open dead letters of the key
}

type listedMessage struct {
	ID         string    `json:"id"`
	Key        string    `json:"key"`
	Sent       time.Time `json:"sent"`
	Retries    int       `json:"retries"`
	DeadLetter bool      `json:"dead_letter"`
	Conflict   bool      `json:"conflict,omitempty"`
	Size       int       `json:"body_bytes"`
	Text       string    `json:"body,omitempty"`
	Binary     []byte    `json:"body_base64,omitempty"` // instead of Text, if the body is not UTF-8
	Truncated  bool      `json:"body_truncated,omitempty"`
}

// findMessages searches the broker for the messages with a key, and looks up its open dead letters if it finds one or
// if isDead is true. A failure is only noted in the list, because the exit code of get reflects the record.
func (g *getCommand) findMessages(ctx context.Context, op *operator, k store.Key, isDead bool) messageList {
	list := messageList{Messages: []listedMessage{}, Related: g.related}
	if g.timeout == 0 {
		return list
	}
	if err := op.session.WhyNoBroker(); err != nil {
		list.notSearched = op.Text(err)
	} else {
		found, err := g.search(ctx, op, k)
		if errors.Is(err, catalog.OtherConsumer) {
			list.notSearched = op.Text(err)
			return list
		}
		list.searched = true
		list.found = found
		list.Complete = err == nil
		if err != nil {
			list.Error = op.Text(err)
		}
	}
	for _, m := range list.found {
		list.Messages = append(list.Messages, g.listed(m))
	}
	if isDead || slices.ContainsFunc(list.found, isDeadLetter) {
		g.addOpenDeadLetters(ctx, op, k, &list)
	}
	return list
}

func isDeadLetter(m inspect.Message) bool { return m.Dead }

func (g *getCommand) addOpenDeadLetters(ctx context.Context, op *operator, k store.Key, list *messageList) {
	ctx, cancel := context.WithTimeout(ctx, g.timeout)
	defer cancel()
	_, dead, err := op.deadLetters(ctx, ops.Selection{Topic: k.Topic, ID: k.ID})
	otherKey := func(e ops.Entry) bool {
		otherTag := k.Tag != "" && e.Key.Bounded().Tag != k.Bounded().Tag
		return otherTag || cmp.Or(k.Application, e.Key.Application) != e.Key.Application
	}
	list.dead = slices.DeleteFunc(dead.Open, otherKey)
	list.Retrying = slices.DeleteFunc(dead.Retrying, otherKey)
	list.Dismissed = slices.DeleteFunc(dead.Dismissed, otherKey)
	if err == nil && dead.Unseen == nil && (len(list.dead) > 0 || slices.ContainsFunc(list.found, isDeadLetter)) {
		list.OpenDeadLetters = new(len(list.dead))
	}
}

// printMessages prints what to do about the key's dead letters, then its messages, and with --body their bodies.
func (g *getCommand) printMessages(ctx context.Context, op *operator, list messageList) error {
	if op.format == "table" {
		printOpenDeadLetters(ctx, op, list)
	}
	if op.format == "table" || !list.searched {
		printRelated(op, list.Related)
	}
	if list.notSearched != "" {
		fmt.Fprintln(op.Stderr, "dedupctl: messages are not listed:", list.notSearched)
	}
	if !list.searched {
		return nil
	}
	err := op.print(list, func(w io.Writer) { printMessageTable(w, list, op.verbose()) })
	if err != nil || !g.bodies || op.format == "json" {
		return err
	}
	for _, m := range list.found { // not through op.print, which would replace the tabs of a body
		_, err := fmt.Fprintf(op.Stdout, "\nbody of %s, %d of %d bytes:\n%s\n", m.ID, len(m.Body), m.Size, m.Text())
		if err != nil {
			return err
		}
	}
	return nil
}

func printRelated(op *operator, r ops.Related) {
	if r.Count > 0 {
		op.say("\nDead or retrying keys that have this ID as one field: %d. Pass one to get for details.", r.Count)
	}
	for _, e := range r.Keys {
		op.say("  %s  %s  %s", e.Key, statusSince(e), e.Error)
	}
	if r.Count > len(r.Keys) {
		op.say("  and %d more", r.Count-len(r.Keys))
	}
	for _, reason := range r.Unseen {
		op.say("\nKeys that have this ID as one field may be missing: %v.", reason)
	}
	if note := r.Note(); note != nil {
		op.say("\nNote: %v.", note)
	}
}

func printOpenDeadLetters(ctx context.Context, op *operator, list messageList) {
	switch {
	case len(list.dead) > 0:
		op.say("\nThis order has open dead letters: %d. They will not be retried, regardless of the key's status.",
			len(list.dead))
		oldest := list.dead[0]
		op.printDeadLetterSteps(ctx, op.Stdout, oldest, list.dead, oldest.Key.Topic)
	case list.OpenDeadLetters != nil && len(list.Retrying) == 0:
		op.say("\nIts dead letters need no replay: they were dismissed, or their key has since completed.")
	}
	for _, e := range list.Dismissed {
		op.say("  %s: %s (%s)", e.Message.ID, e.Operator, localtime.Format(e.OperatorAt))
	}
	for _, e := range list.Retrying {
		op.say("\nMessage %s is retrying, so it can still run. It is %s.", e.Message.ID, e.Message.Note)
	}
}

func (g *getCommand) search(ctx context.Context, op *operator, k store.Key) ([]inspect.Message, error) {
	if err := op.session.OpenBroker(ctx); err != nil { // Its DNS lookups must not use up the timeout.
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, g.timeout)
	defer cancel()
	// The broker knows the topics and retries of this consumer only.
	op.session.Application = op.session.Config.KeyApplication()
	a, err := op.admin(ctx)
	if err != nil {
		return nil, err
	}
	return a.Messages(ctx, k, g.depth)
}

func (g *getCommand) listed(m inspect.Message) listedMessage {
	l := listedMessage{
		ID: m.ID, Key: m.Key.String(), Sent: localtime.Of(m.Sent), Retries: m.Retries, DeadLetter: m.Dead, Size: m.Size,
		Conflict: m.Conflict, Truncated: g.bodies && len(m.Body) < m.Size,
	}
	if m.Key.ID == "" {
		l.Key = ""
	}
	switch {
	case g.bodies && utf8.Valid(m.Body):
		l.Text = string(m.Body)
	case g.bodies:
		l.Binary = m.Body
	}
	return l
}

func printMessageTable(w io.Writer, list messageList, verbose bool) {
	if verbose && len(list.Messages) > 0 {
		fmt.Fprintln(w, "\nRETRIES counts the broker's redeliveries of one message; attempts counts the runs of the key,")
		fmt.Fprintln(w, "and can include an operator's changes.")
	}
	if len(list.Messages) > 0 {
		fmt.Fprintln(w, "\nMESSAGE ID\tSENT\tRETRIES\tDEAD LETTER\tKEY")
	}
	for _, m := range list.Messages {
		dead := "no"
		switch {
		case m.DeadLetter:
			dead = "yes"
		case !list.Complete:
			dead = "not seen"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", m.ID, localtime.Format(m.Sent), m.Retries, dead, cmp.Or(m.Key, "-"))
	}
	for _, m := range list.found {
		switch {
		case m.Conflict && keyexpr.IsUnset(m.Key.ID):
			fmt.Fprintf(w, "Conflict: %s is probably another order, because its ID looks unset.\n", m.ID)
		case m.Conflict:
			fmt.Fprintf(w, "\nConflict: the fingerprint of %s differs from its key's record. Compare with --body.\n", m.ID)
		}
	}
	switch {
	case !list.Complete:
		fmt.Fprintf(w, "\nThe search for messages is incomplete (see --timeout and --depth): %s\n", list.Error)
	case len(list.Messages) == 0:
		fmt.Fprintln(w, "The broker has no message with this key in the consumer's topics, unless it is delayed or "+
			"not yet committed.")
		if verbose {
			fmt.Fprintln(w, "The broker may have deleted it, or the consumer may have used a different key setting.")
		}
	}
}
