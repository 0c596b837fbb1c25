package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// MessageRef identifies the message that an [Entry] represents. To replay a specific message, set ID, the position
// fields and Entry.Key.
type MessageRef struct {
	ID string `json:"id"` // see inspect.Message.ID; not necessarily unique

	// The position of a copy of the message, as in inspect.Message. Queue is "" if it is unknown.
	Topic  string `json:"topic,omitempty"`
	Queue  string `json:"queue,omitempty"`
	Offset int64  `json:"offset"`

	// Admin.DeadLetters sets these fields.
	Name string `json:"name,omitempty"` // unique, unlike ID
	Note string `json:"note,omitempty"` // why a plain replay may not work

	deadLetter   status.FailureID
	fullID       status.FailureID // of the dead letter
	withoutSteps bool             // the consumer saw that the key had no steps when the message became a dead letter
}

// DeadLetters lists the open dead letters. A dead letter is open until its key is done or an operator dismisses it.
type DeadLetters struct {
	// Open holds one entry per message, oldest first. Each has the status Dead, a Message and no Record. Key.ID
	// is "" if the message has no readable key.
	Open []Entry

	// Retrying is like Open, but holds the messages that were replayed and have not been dead-lettered again. They can
	// still run, and have the status Retrying. Selection.Status does not apply to them.
	Retrying []Entry

	// Dismissed holds the dead letters that an operator dismissed, with the operator's note in Operator. It is populated
	// only if the selection has an ID.
	Dismissed []Entry

	// ReplayTogether is true if messages that must run in order are in different Groups, so that replaying one
	// group after another could change their order.
	ReplayTogether bool

	// OtherGroups is a sorted list of the groups whose open dead letters were omitted because of Options.Group.
	OtherGroups []string

	Unseen error // why the list may be incomplete; nil only if every possible source was read

	all deadLetterSet
}

// All returns the dead letters in Retrying and Open. Pass these to [Admin.Apply] to finish an interrupted replay.
func (d DeadLetters) All() []Entry { return slices.Concat(d.Retrying, d.Open) }

// Groups returns the open dead letters grouped by error, largest group first. Texts that differ only in values such
// as order numbers count as one error. Each error class has at most six groups.
func (d DeadLetters) Groups() []Group { return groupByError(d.Open) }

// splitsOrder reports whether messages that may have to run in order are in different groups.
func (d DeadLetters) splitsOrder() bool {
	earlier := newOrderIndex() // Here, the index of a message's group serves as its sequence number.
	for i, g := range d.Groups() {
		for _, e := range g.Oldest {
			order := orderGroupOf(&d.all.byID[e.Message.deadLetter].queued)
			if _, found := earlier.before(order, int64(i)); found {
				return true
			}
			earlier.add(order, position{sequence: int64(i)})
		}
	}
	return false
}

// DeadLetters returns the selected dead letters from both the store's list and the broker's dead-letter queue.
// Selection.ID may be a business key, or the ID or Name of a message. DeadLetters changes nothing, and returns an error
// only if s is invalid or the store fails. Pass the entries to [Admin.Apply].
func (a *Admin) DeadLetters(ctx context.Context, s Selection) (DeadLetters, error) {
	if err := s.Validate(); err != nil {
		return DeadLetters{}, err
	}
	all, err := a.deadLetters.read(ctx)
	if err != nil {
		return DeadLetters{}, err
	}
	d := DeadLetters{Open: []Entry{}, Unseen: errors.Join(all.errStore, all.errQueue), all: all}
	if !a.HasBroker() && a.usesOtherClient(ctx) {
		d.Unseen = all.errStore
	}
	anyStatus := s
	anyStatus.Status = ""
	anyKey := anyStatus
	anyKey.ID = ""
	ordered := false
	for _, l := range all.byID {
		e := l.entry(all.errQueue == nil)
		named := s.ID == e.Message.ID || s.ID == e.Message.Name
		selected := anyStatus.matches(&e) || (named && anyKey.matches(&e))
		switch {
		case !selected || !e.HasError(s.Error):
		case l.State == status.Dismissed && s.ID != "":
			e.Status = Dismissed
			e.setDismissal(l.Note)
			d.Dismissed = append(d.Dismissed, e)
		case l.State != status.Open:
		case a.deadLetters.leavesOut(l):
			d.OtherGroups = append(d.OtherGroups, l.otherGroup)
		case l.retried != nil:
			d.Retrying = append(d.Retrying, l.asRetrying(e))
		case cmp.Or(s.Status, Dead) == Dead:
			d.Open = append(d.Open, e)
			ordered = ordered || l.queued.Ordered
		}
	}
	a.FollowReplays(ctx, d.Retrying)
	for _, e := range d.Retrying {
		switch {
		case e.replay.copy.waits:
			e.Message.Note = "a dead letter that was sent again, and has not run yet"
		case !e.replay.copy.stored.IsZero():
			e.Message.Note = "a dead letter that was sent again, and may have run without leaving a record"
		case !e.ReplaySent().IsZero():
			e.Message.Note = "a dead letter that was sent again"
		}
	}
	slices.Sort(d.OtherGroups)
	d.OtherGroups = slices.Compact(d.OtherGroups)
	for _, list := range [][]Entry{d.Open, d.Retrying, d.Dismissed} {
		slices.SortFunc(list, func(a, b Entry) int {
			return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Message.Name, b.Message.Name))
		})
	}
	d.ReplayTogether = ordered && d.splitsOrder()
	return d, nil
}

// usesOtherClient reports whether the group is known to use package anylistener. No broker creates dead letters for
// such a group, so the store lists all of them.
func (a *Admin) usesOtherClient(ctx context.Context) bool {
	known, err := a.known(ctx)
	return err == nil && known.Settings != nil && known.Settings.Broker == ""
}
