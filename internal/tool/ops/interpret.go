package ops

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Meaning says whether a text that an operator typed is a full key or an ID.
type Meaning struct {
	Key  store.Key    // the zero key if the text is an ID
	IDOf []store.Key  // the keys whose ID is the text; only set if the text looks like a full key
	Note catalog.Text // which of the two matched; nil if that is obvious
}

// IsKey reports whether the text is a full key.
func (m Meaning) IsKey() bool { return m.Key != store.Key{} }

// IsAmbiguous reports whether the text matches both a full key and an ID.
func (m Meaning) IsAmbiguous() bool { return m.IsKey() && len(m.IDOf) > 0 }

// Interpret looks a text up both as a full key and as an ID, because an ID can have colons too. If neither has a record
// or an open dead letter, the text is a key if it resembles the consumers' keys. The topic may be "". For a key that is
// not written correctly, the error wraps [store.ErrInvalid].
func (a *Admin) Interpret(ctx context.Context, topic, text string) (Meaning, error) {
	parts := strings.SplitN(text, ":", 4)
	if len(parts) < 4 {
		return Meaning{}, nil
	}
	k, errSyntax := store.ParseKey(text)
	if errSyntax != nil {
		k = unescapedKey(parts)
	}
	if topic != "" && topic != k.Topic && k.Application != a.Application() {
		return Meaning{}, nil
	}
	isKey, idOf, err := a.findBoth(ctx, k, errSyntax == nil, topic, text)
	switch {
	case err != nil:
		return Meaning{}, err
	case isKey && len(idOf) > 0:
		return Meaning{Key: k, IDOf: idOf, Note: catalog.KeyAndID.With(joinKeys(idOf))}, nil
	case isKey:
		return Meaning{Key: k}, nil
	case len(idOf) > 0:
		return Meaning{IDOf: idOf, Note: catalog.MatchedAsID}, nil
	}
	moreColons := strings.Contains(parts[3], ":")
	switch resembles, err := a.resemblesKey(ctx, k, moreColons); {
	case err != nil:
		return Meaning{}, err
	case !resembles && errSyntax != nil:
		return Meaning{}, nil
	case !resembles:
		return Meaning{Note: catalog.TreatedAsID.With(k.Application)}, nil
	case moreColons:
		return Meaning{Key: k}, catalog.Invalid(catalog.Unescaped.With(k))
	}
	return Meaning{Key: k}, errSyntax
}

// unescapedKey returns the key with these four parts, for a text in which the ID or all parts lack their escapes.
func unescapedKey(parts []string) store.Key {
	k, err := store.ParseKey(strings.Join(parts[:3], ":") + ":-")
	if err != nil {
		k = store.Key{Application: parts[0], Topic: parts[1], Tag: parts[2]}
	}
	k.ID = parts[3]
	return k
}

// findBoth reports whether k has a record or an open message, and returns the keys with the ID that have one. The
// inventory can be large, so it is read only if the records leave a doubt.
func (a *Admin) findBoth(
	ctx context.Context, k store.Key, wellFormed bool, topic, id string,
) (isKey bool, idOf []store.Key, _ error) {
	anyApplication := a.reader
	anyApplication.application = ""
	isKey, err := anyApplication.exists(ctx, k)
	if err != nil {
		return false, nil, err
	}
	scopes, err := a.scopes(ctx, a.Application(), topic)
	if err != nil {
		return false, nil, err
	}
	idOf, err = withRecord(a.getEach(ctx, keysOf(scopes, id)))
	ownTopic := slices.Contains(scopes, status.Scope{Application: k.Application, Topic: k.Topic})
	if isKey || (wellFormed && ownTopic && len(idOf) == 0) {
		return isKey, idOf, nil // The key must work while the shard of the ID is down.
	}
	if err != nil {
		return false, nil, err
	}
	open, err := a.reader.openMessages(ctx, Selection{Topic: topic})
	boundedID := store.Key{ID: id}.Bounded().ID
	for _, m := range open {
		isKey = isKey || (k.ID != "" && m.Key.Bounded() == k.Bounded())
		if m.Key.Bounded().ID == boundedID && !slices.Contains(idOf, m.Key) {
			idOf = append(idOf, m.Key)
		}
	}
	if err != nil || isKey || len(idOf) > 0 {
		return isKey, idOf, err
	}
	idOf, err = withRecord(a.Find(ctx, topic, id)) // It is slower, but also finds tags that no consumer has reported.
	return false, idOf, err
}

// withRecord returns the keys of those entries that have a record.
func withRecord(entries []Entry, err error) (keys []store.Key, _ error) {
	for _, e := range entries {
		if hasRecord(e) {
			keys = append(keys, e.Key)
		}
	}
	return keys, unlessUnreadable(err)
}

// exists reports whether a key has a record that can be read.
func (rd reader) exists(ctx context.Context, k store.Key) (bool, error) {
	if !rd.canRead(k) {
		return false, nil
	}
	r, err := rd.record(ctx, k)
	return r.Status != 0, unlessUnreadable(err)
}

// unlessUnreadable returns nil for an error that only says that the store cannot look a key up. The command reports
// such a limit when it reads the key that was meant.
func unlessUnreadable(err error) error {
	limits := []error{store.ErrInvalid, errors.ErrUnsupported, inspect.ErrIncomplete, contract.ErrShardUnseen}
	if slices.ContainsFunc(limits, func(limit error) bool { return errors.Is(err, limit) }) {
		return nil
	}
	return err
}

// resemblesKey reports whether k has a known application, a known topic or no tag. If the text had more colons than a
// full key, it needs both a known application and a known topic.
func (a *Admin) resemblesKey(ctx context.Context, k store.Key, moreColons bool) (bool, error) {
	scopes, err := a.scopes(ctx, a.Application(), "")
	if err != nil || k.Application == "" {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	groups, err := status.ReadGroupNames(ctx, a.store, k.Application)
	knownApplication := len(groups) > 0 || k.Application == a.Application()
	knownTopic := slices.ContainsFunc(scopes, func(s status.Scope) bool { return s.Topic == k.Topic })
	if moreColons {
		return knownApplication && knownTopic, err
	}
	nothingKnown := len(scopes) == 0 && a.Application() == ""
	return knownApplication || knownTopic || k.Tag == "" || nothingKnown, err
}

func joinKeys(keys []store.Key) string {
	names := make([]string, len(keys))
	for i, k := range keys {
		names[i] = k.String()
	}
	return strings.Join(names, ", ")
}
