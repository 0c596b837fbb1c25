package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/keycheck"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/consumers"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Mismatch says how an ID or a key that has no record differs from those that the consumers build.
type Mismatch struct {
	// Reason is set if the order has a different key, so that the missing record says nothing about it.
	Reason catalog.Text

	Note catalog.Text // set instead if that holds only for some of the topics
}

// CheckID compares an ID that has no record with the key settings. The application and the topic of k may be "", and
// its tag is ignored. The ID of an open dead letter always matches.
func (a *Admin) CheckID(ctx context.Context, k store.Key) (Mismatch, error) {
	known, err := a.known(ctx)
	if err != nil || isDigest(k) || k.ID == "" {
		return Mismatch{}, err
	}
	all := known.KeySettings(cmp.Or(k.Application, a.Application()), k.Topic)
	possible := map[string]bool{} // by topic
	for _, s := range all {
		can, err := a.reader.canProduce(ctx, s, k.ID)
		if err != nil {
			return Mismatch{}, err
		}
		if can {
			possible[s.Topic] = true
		}
	}
	others := slices.DeleteFunc(all, func(s consumers.KeySetting) bool {
		return possible[s.Topic] || (len(possible) > 0 && s.Topic == status.AnyTopic) // It may stand for no topic.
	})
	if len(others) == 0 {
		return Mismatch{}, nil
	}
	if open, err := a.reader.openMessages(ctx, Selection{Topic: k.Topic, ID: k.ID}); err != nil || len(open) > 0 {
		return Mismatch{}, err
	}
	if len(possible) > 0 {
		return Mismatch{Note: catalog.ImpossibleInSome.With(describeKeySettings(others))}, nil
	}
	return Mismatch{Reason: catalog.ImpossibleID.With(describeKeySettings(others))}, nil
}

// CheckKey is like [Admin.CheckID], but for a full key. It also reports a tag that seems to be missing.
func (a *Admin) CheckKey(ctx context.Context, k store.Key) (Mismatch, error) {
	m, err := a.CheckID(ctx, k)
	if err == nil && m.Reason == nil {
		m.Reason, err = a.missingTag(ctx, k)
	}
	return m, err
}

// canProduce reports whether a setting, or an older one that it lists in SameKeyAs, can produce an ID.
func (rd reader) canProduce(ctx context.Context, s consumers.KeySetting, id string) (bool, error) {
	if s.CanProduce(id, nil) {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	older, err := keycheck.ReadSameAs(ctx, rd.store, s.Application, s.Topic, s.Expression)
	return s.CanProduce(id, older), err
}

// maxNamedSettings is how many key settings a text names.
const maxNamedSettings = 5

func describeKeySettings(all []consumers.KeySetting) catalog.Text {
	var named []consumers.KeySetting
	var texts []catalog.Text
	for _, s := range all {
		same := func(n consumers.KeySetting) bool { return n.Topic == s.Topic && n.Expression == s.Expression }
		if slices.ContainsFunc(named, same) {
			continue
		}
		if len(named) == maxNamedSettings {
			return catalog.Comma.With(catalog.Comma.Join(texts...), "…")
		}
		named = append(named, s)
		texts = append(texts, catalog.KeyOfTopic.With(s.Expression, s.Topic))
	}
	return catalog.Comma.Join(texts...)
}

// missingTag returns a text if k has no tag, although all known keys of its topic have one.
func (a *Admin) missingTag(ctx context.Context, k store.Key) (catalog.Text, error) {
	known, err := a.known(ctx)
	if err != nil || k.Tag != "" {
		return nil, err
	}
	omitsTag := func(s consumers.KeySetting) bool { return s.WithoutTag }
	if slices.ContainsFunc(known.KeySettings(k.Application, k.Topic), omitsTag) {
		return nil, nil
	}
	tags, err := a.reader.tagsOf(ctx, k)
	if err != nil || len(tags) == 0 || slices.Contains(tags, "") {
		return nil, err
	}
	open, err := a.reader.openMessages(ctx, Selection{Topic: k.Topic, ID: k.ID})
	if err != nil || slices.ContainsFunc(open, func(m status.Failure) bool { return m.Key.Tag == "" }) {
		return nil, err
	}
	k.Tag = slices.Min(tags)
	return catalog.MissingTag.With(k), nil
}

// tagsOf returns the tags that consumers have reported for the topic of k or, if there are none, those of some records.
func (rd reader) tagsOf(ctx context.Context, k store.Key) (tags []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	add := func(other store.Key) {
		if other.Application == k.Application && other.Topic == k.Topic && other.Tag != keycheck.TombstoneTag {
			tags = append(tags, other.Tag)
		}
	}
	scopes, err := status.ReadScopes(ctx, rd.store, k.Application)
	for _, s := range scopes {
		add(store.Key(s))
	}
	if err != nil || len(scopes) > 0 {
		return tags, err
	}
	rd.application = k.Application
	sampled, _, err := rd.sample(ctx, Selection{Topic: k.Topic}, 1)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil, nil
	}
	for _, other := range sampled {
		add(other)
	}
	return tags, err
}

// checkAbsent returns why a key without a record must not be changed, or nil.
func (a *Admin) checkAbsent(ctx context.Context, c Change, e Entry) error {
	if !c.known.Consumes(e.Key, a.options.Topics) {
		return catalog.NotConsumed
	}
	if reason, err := a.CheckChange(ctx, c, e); err != nil || reason != nil {
		return cmp.Or(err, reason)
	}
	mayBeWrongStore := c.known.Unused != nil && a.options.Expected.Source != nil // A service passes its own store.
	if c.Action == MarkDone && mayBeWrongStore && !c.Force {
		// In the wrong store the record would stop nothing, and an order that was handled manually would run again.
		return catalog.MayBeWrongStore.With(c.known.Unused, catalog.NeedsForce)
	}
	return nil
}

// CheckChange returns the reason why [Admin.Apply] takes the key of an entry for a typing mistake, or nil.
func (a *Admin) CheckChange(ctx context.Context, c Change, e Entry) (reason catalog.Text, _ error) {
	if e.Status != Absent || e.Message != nil || e.Cached == CachedDone || e.Cached == CachedInMemory {
		return nil, nil
	}
	if m, err := a.CheckID(ctx, e.Key); err != nil || m.Reason != nil || c.Action != MarkDone || c.Force {
		return m.Reason, err
	}
	reason, err := a.missingTag(ctx, e.Key)
	if reason != nil {
		reason = catalog.UnlessUntagged.With(reason, catalog.NeedsForce)
	}
	return reason, err
}
