package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Limits for the scan that Find uses to discover tags that no consumer has reported.
const (
	maxSampled      = 2 * pageSize // records of the application
	maxSampledPages = 100          // pages, which may be empty if they held only other applications' keys
)

// Find returns the entries with the given business key; see admin.Admin.Find. Use [Admin.Coverage] to check whether an
// empty result is conclusive. If the error wraps [errors.ErrUnsupported], try [Admin.FindByMessages].
func (a *Admin) Find(ctx context.Context, topic, id string) ([]Entry, error) {
	scopes, err := a.scopes(ctx, a.Application(), topic)
	if err != nil {
		return nil, err
	}
	if a.Application() != "" && topic != "" {
		scopes = append(scopes, status.Scope{Application: a.Application(), Topic: topic})
	}
	reported, err := a.reportsAllScopes(ctx)
	if err != nil {
		return nil, err
	}
	open, err := a.reader.openMessages(ctx, Selection{Topic: topic, ID: id})
	if err != nil {
		return nil, err
	}
	for _, m := range open {
		scopes = append(scopes, status.ScopeOf(m.Key))
	}
	keys := keysOf(scopes, id)
	found, err := a.getKnown(ctx, keys, open)
	if err != nil || (reported && slices.ContainsFunc(found, hasRecord)) {
		return found, err
	}
	pages := maxSampledPages
	if reported {
		pages = 1 // A new tag is reported a second late. In a small store, one page finds it anyway.
	}
	sampled, whole, err := a.reader.sample(ctx, Selection{Topic: topic, ID: id}, pages)
	unlistable := errors.Is(err, errors.ErrUnsupported)
	switch {
	case unlistable && slices.ContainsFunc(found, func(e Entry) bool { return e.Key.Tag != "" }):
		return found, catalog.Detail.Join(inspect.ErrIncomplete, catalog.MoreRecordsUnlisted, err)
	case unlistable && (reported || len(found) > 0):
		return found, nil
	case err != nil:
		return nil, err
	}
	found, err = a.getKnown(ctx, append(keys, sampled...), open)
	switch {
	case err != nil || reported:
		return found, err
	case !slices.ContainsFunc(found, hasRecord) && (!whole || a.OmitsDone(ctx, Selection{})):
		return nil, catalog.Detail.With(catalog.TagsUnreported, errors.ErrUnsupported)
	case !whole:
		more := catalog.And.With(catalog.MoreRecords, catalog.TagsUnreported)
		return found, catalog.Detail.With(more, inspect.ErrIncomplete)
	}
	return found, nil
}

// AddForgotten extends a result of [Admin.Find] with keys that have an operator's note but no record, as after a
// Forget. Find omits them so that changes by business key do not select them. On error, nothing is added.
func (a *Admin) AddForgotten(ctx context.Context, found []Entry, topic, id string) ([]Entry, error) {
	scopes, err := a.scopes(ctx, a.Application(), topic)
	if err != nil {
		return found, err
	}
	keys := slices.DeleteFunc(keysOf(scopes, id), func(k store.Key) bool {
		return slices.ContainsFunc(found, func(e Entry) bool { return e.Key.String() == k.String() })
	})
	entries, err := a.getEach(ctx, keys)
	return slices.Concat(found, slices.DeleteFunc(entries, func(e Entry) bool { return e.Operator == "" })), err
}

// ListedDeadLetters is like [Admin.DeadLetters], but reads only the store, so that a slow broker cannot delay it.
func (a *Admin) ListedDeadLetters(ctx context.Context, s Selection) (DeadLetters, error) {
	o := a.options
	o.Broker = nil
	storeOnly := newAdmin(a.store, o)
	storeOnly.learned = a.learned
	return storeOnly.DeadLetters(ctx, s)
}

// EntriesOf returns one entry for each distinct key in messages. Use it when an operator looks up a message ID.
func (a *Admin) EntriesOf(ctx context.Context, messages []inspect.Message) ([]Entry, error) {
	var keys []store.Key
	for _, m := range messages {
		if a.reader.canRead(m.Key) && !slices.Contains(keys, m.Key) {
			keys = append(keys, m.Key)
		}
	}
	if len(keys) == 0 {
		return nil, nil
	}
	return a.GetAll(ctx, keys)
}

// scopes returns the scopes that consumers have reported, and one without a tag for each topic in their settings or in
// Options.Topics. A topic of "" means all.
func (a *Admin) scopes(ctx context.Context, application, topic string) ([]status.Scope, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	known, err := a.known(ctx)
	if err != nil {
		return nil, err
	}
	all, err := status.ReadScopes(ctx, a.store, application)
	all = append(all, known.Topics()...)
	for _, name := range a.options.Topics {
		all = append(all, status.Scope{Application: application, Topic: name})
	}
	return slices.DeleteFunc(all, func(s status.Scope) bool {
		selected := cmp.Or(application, s.Application) == s.Application && cmp.Or(topic, s.Topic) == s.Topic
		return s.Application == "" || !selected
	}), err
}

// reportsAllScopes reports whether consumers save their scopes in the store, and have not reached the limit.
func (a *Admin) reportsAllScopes(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	coverage, err := status.ReadCoverage(ctx, a.store, a.Application())
	if err != nil || coverage.Since.IsZero() || a.reader.withJava {
		return false, err
	}
	scopes, err := status.ReadScopes(ctx, a.store, a.Application())
	return len(scopes) < status.MaxScopes, err
}

// openMessages returns the retrying messages and the open dead letters that the inventory lists for s.Topic and s.ID.
func (rd reader) openMessages(ctx context.Context, s Selection) ([]status.Failure, error) {
	list, err := readInventory(ctx, rd.store, rd.application)
	var open []status.Failure
	for _, m := range list.Entries {
		if m.State == status.Open && s.matches(&Entry{Key: m.Key}) {
			open = append(open, m)
		}
	}
	return open, err
}

// getEach returns the entries of the keys, sorted and each once.
func (a *Admin) getEach(ctx context.Context, keys []store.Key) ([]Entry, error) {
	slices.SortFunc(keys, func(a, b store.Key) int { return cmp.Compare(a.String(), b.String()) })
	keys = slices.CompactFunc(slices.Clone(keys), func(a, b store.Key) bool { return a.String() == b.String() })
	var all []Entry
	for part := range slices.Chunk(keys, pageSize) {
		entries, err := a.getAll(ctx, part)
		if err != nil {
			return nil, err
		}
		all = append(all, entries...)
	}
	return all, nil
}

// getKnown filters the result of getEach as documented for Find.
func (a *Admin) getKnown(ctx context.Context, keys []store.Key, open []status.Failure) ([]Entry, error) {
	all, err := a.getEach(ctx, keys)
	if err != nil {
		return nil, err
	}
	retrying := retriesOf(open)
	for i := range all {
		retrying.addTo(&all[i])
	}
	anyRecord := slices.ContainsFunc(all, hasRecord) // If so, an unreachable cache is no reason to list other tags.
	return slices.DeleteFunc(all, func(e Entry) bool {
		ofKey := func(m status.Failure) bool { return m.Key.String() == e.Key.String() }
		if anyRecord && slices.ContainsFunc(open, ofKey) {
			return false // Otherwise the done keys of an order would look like the whole order.
		}
		return !hasRecord(e) && (e.Cached == "" || (anyRecord && e.Cached == CachedUnreachable))
	}), nil
}

// sample reads the first records of the store, and returns the keys that the business ID s.ID has or may have, judging
// by their scopes. whole is true if it has read all records.
func (rd reader) sample(ctx context.Context, s Selection, pages int) (keys []store.Key, whole bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	q := store.Query{Application: rd.application, Limit: pageSize}
	for read := 0; pages > 0 && read < maxSampled && !whole; pages-- {
		page, err := rd.store.Scan(ctx, q)
		if err != nil {
			return nil, false, err
		}
		for _, r := range page.Records {
			if k := r.Locator(); !isInternal(r.Key) && (s.Topic == "" || s.Topic == k.Topic) {
				keys = append(keys, status.ScopeOf(k).Key(s.ID))
			}
		}
		read += len(page.Records)
		q.After = page.Next
		whole = page.Next == ""
	}
	return slices.Compact(keys), whole, nil
}

func keysOf(scopes []status.Scope, id string) (keys []store.Key) {
	for _, s := range scopes {
		keys = append(keys, s.Key(id))
	}
	return keys
}

func hasRecord(e Entry) bool { return e.Status != Absent }
