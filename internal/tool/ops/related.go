package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/keycheck"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Related lists the dead and retrying keys that have an ID as one whole field of their template. It is only for
// display: the ID 7 may be an order in one key and a shop in another, so no change may select these keys.
type Related struct {
	Keys   []Entry      `json:"keys,omitempty"` // at most maxRelated; dead ones first, and then the oldest first
	Count  int          `json:"count"`
	Topics []string     `json:"done_not_searched,omitempty"` // omits those in which the ID is a key with a record
	Unseen catalog.List `json:"unseen,omitempty"`            // why keys may be missing
}

const maxRelated = 20

// Note returns a text that names r.Topics, or nil if there are none.
func (r Related) Note() catalog.Text {
	if len(r.Topics) == 0 {
		return nil
	}
	return catalog.DoneNotSearched.With(printable.Line(strings.Join(r.Topics, ", ")))
}

// Related searches the inventory, and scans no records. The topic may be "", and found is the result of [Admin.Find].
// A failure is reported in Unseen.
func (a *Admin) Related(ctx context.Context, topic, id string, found []Entry) (r Related) {
	templates, err := a.templates(ctx, topic)
	for s := range templates {
		isKey := func(e Entry) bool { return e.Key.Topic == s.Topic && hasRecord(e) }
		if !slices.ContainsFunc(found, isKey) && !slices.Contains(r.Topics, s.Topic) {
			r.Topics = append(r.Topics, s.Topic)
		}
	}
	slices.Sort(r.Topics)
	if err == nil && len(templates) > 0 {
		err = a.addRelated(ctx, &r, templates, id)
	}
	if err != nil {
		r.Unseen = append(r.Unseen, err)
	}
	return r
}

// templates returns the current and older key templates of each topic that has any. The scopes have no tags.
func (a *Admin) templates(ctx context.Context, topic string) (map[status.Scope][]keyexpr.Template, error) {
	scopes, err := a.scopes(ctx, a.Application(), topic)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	known, err := a.known(ctx)
	if err != nil {
		return nil, err
	}
	topics := map[status.Scope]bool{}
	for _, s := range scopes {
		topics[status.Scope{Application: s.Application, Topic: s.Topic}] = true
	}
	all := map[status.Scope][]keyexpr.Template{}
	for s := range topics {
		for _, expression := range known.KeyExpressions(s.Application, s.Topic) {
			older, err := keycheck.ReadSameAs(ctx, a.store, s.Application, s.Topic, expression)
			if err != nil {
				return nil, err
			}
			for _, e := range append(older, expression) {
				if t, err := keyexpr.Split(e); err == nil && keyexpr.IsTemplate(keyexpr.Bare(e)) {
					all[s] = append(all[s], t)
				}
			}
		}
	}
	return all, nil
}

// addRelated adds the keys to r, and the reasons why some may be missing.
func (a *Admin) addRelated(
	ctx context.Context, r *Related, templates map[status.Scope][]keyexpr.Template, id string,
) error {
	list, err := readInventory(ctx, a.store, a.Application())
	if err != nil {
		return err
	}
	byKey := map[store.Key]*status.Failure{}
	digests := map[store.Key]bool{}
	for i := range list.Entries {
		m := &list.Entries[i]
		ofTopic := templates[status.Scope{Application: m.Key.Application, Topic: m.Key.Topic}]
		switch {
		case m.State != status.Open || ofTopic == nil || m.Key.ID == id || a.deadLetters.isOfOtherGroup(m):
		case isDigest(m.Key):
			digests[m.Key] = true
		case !slices.ContainsFunc(ofTopic, func(t keyexpr.Template) bool { return hasField(t, m.Key.ID, id) }):
		case byKey[m.Key] == nil || byUrgency(m, byKey[m.Key]) < 0:
			byKey[m.Key] = m
		}
	}
	if list.MissingDead+list.MissingRetrying > 0 {
		r.Unseen = append(r.Unseen, catalog.FailuresUnlisted)
	}
	if len(digests) > 0 {
		r.Unseen = append(r.Unseen, catalog.DigestsNotSearched.With(len(digests)))
	}
	r.Count = len(byKey)
	first := slices.SortedFunc(maps.Values(byKey), byUrgency)[:min(r.Count, maxRelated)]
	r.Keys, err = a.deadLetters.entriesOf(ctx, first)
	return err
}

// isOfOtherGroup reports whether m is a dead letter only of other groups that share the application.
func (lr deadLetterReader) isOfOtherGroup(m *status.Failure) bool {
	return m.Dead() && lr.group != "" && lr.reader.application != "" &&
		len(m.Groups) > 0 && !slices.Contains(m.Groups, lr.group)
}

// entriesOf returns an entry for each open message. A dead letter that has been replayed is retrying.
func (lr deadLetterReader) entriesOf(ctx context.Context, messages []*status.Failure) (entries []Entry, _ error) {
	set := deadLetterSet{byID: map[status.FailureID]*deadLetter{}}
	for _, m := range messages {
		set.byID[m.FullID()] = &deadLetter{Failure: m, recorded: m.Dead(), queued: noMessage}
	}
	err := lr.findRetried(ctx, set)
	for _, m := range messages {
		e := Entry{Key: m.Key, Status: Retrying, Owner: m.Process, Error: m.Error, ErrorText: m.ErrorText}
		e.setSince(m.FirstFailed)
		if m.Dead() && set.byID[m.FullID()].retried == nil {
			e.Status = Dead
			e.setSince(m.Died)
		}
		entries = append(entries, e)
	}
	return entries, err
}

// byUrgency sorts dead letters before retrying messages, and then the oldest first.
func byUrgency(a, b *status.Failure) int {
	switch {
	case a.Dead() == b.Dead():
		return cmp.Or(a.Died.Compare(b.Died), a.FirstFailed.Compare(b.FirstFailed), cmp.Compare(a.Key.ID, b.Key.ID))
	case a.Dead():
		return -1
	}
	return 1
}

// hasField reports whether a key has the value in a field other than the topic and the tag.
func hasField(t keyexpr.Template, key, value string) bool {
	for i, v := range t.Values(key) {
		if v == value && keyexpr.Varies(t.Placeholders[i]) {
			return true
		}
	}
	return false
}

// isDigest reports whether the ID of k is only the hash of a long one.
func isDigest(k store.Key) bool { return store.Key{ID: k.ID}.Bounded().ID != k.Bounded().ID }

// inventoriesKey is the context key of the inventories that one lookup has read, by application.
type inventoriesKey struct{}

// ForLookup returns a context in which [Admin.Find], [Admin.Related] and the checks of a missing record share one read
// of the inventory. Use it for one lookup in one store, on one goroutine, and never for a change.
func ForLookup(ctx context.Context) context.Context {
	return context.WithValue(ctx, inventoriesKey{}, map[string]status.Inventory{})
}

// readInventory returns an inventory that the caller must not change; see [ForLookup].
func readInventory(ctx context.Context, s store.Store, application string) (status.Inventory, error) {
	read, shares := ctx.Value(inventoriesKey{}).(map[string]status.Inventory)
	if list, found := read[application]; found {
		return list, nil
	}
	list, err := status.ReadInventory(ctx, s, application)
	if shares && err == nil {
		read[application] = list
	}
	return list, err
}
