package ops

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/consumers"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Limits of the result of Admin.Messages.
const (
	maxMessages = 100
	maxBody     = 64 << 10
)

var errNoBroker = catalog.Detail.With(catalog.NoBroker, errors.ErrUnsupported)

// HasBroker reports whether Options.Broker is set, which is required for Messages and Replay.
func (a *Admin) HasBroker() bool { return a.options.Broker != nil }

// Messages searches the broker for messages with the business key k.ID and returns up to 100, oldest first. It also
// returns messages whose message ID is k.ID, even if they have no key. The other fields of k, if set, narrow the
// search. It reads the latest depth messages in each queue (100,000 if depth is 0). This can take minutes, so set a
// deadline on ctx. It searches only Options.Topics or, if that is empty, the topics that the consumers report. For any
// other topic or application, it returns [catalog.OtherConsumer].
//
// A message and its retries, replays and dead letters are returned as one Message, without Send and with the first
// 64 KiB of the body. On error, Messages returns what it found so far, and there may be more.
func (a *Admin) Messages(ctx context.Context, k store.Key, depth int) ([]inspect.Message, error) {
	found, keyless, err := a.finder.search(ctx, k, depth)
	if errRecord := a.markConflicts(context.WithoutCancel(ctx), found); errRecord != nil { // ctx may have ended
		err = errors.Join(err, errRecord)
	}
	if keyless > 0 {
		err = errors.Join(err, catalog.KeylessMessages.With(keyless))
	}
	return found, err
}

// FindByMessages is like [Admin.Find], but for a store that cannot be listed. It gets the tags from the messages that
// [Admin.Messages] finds for k, and returns the entries that have a record. If that search was incomplete, it returns
// the entries found so far with an error that wraps [inspect.ErrIncomplete].
func (a *Admin) FindByMessages(ctx context.Context, k store.Key, depth int) (found []Entry, _ error) {
	messages, _, incomplete := a.finder.search(ctx, k, depth) // a message without a key has no record
	messages = slices.DeleteFunc(messages, func(m inspect.Message) bool { return !hasKey(m, k) })
	if len(messages) == 0 { // the broker may have deleted the message of a key that still has its record
		unknown := catalog.And.With(catalog.UnknownTag, catalog.TagsUnlisted)
		return nil, errors.Join(catalog.Detail.With(unknown, errors.ErrUnsupported), incomplete)
	}
	reading, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout) // the search may have used up ctx
	defer cancel()
	for _, m := range messages {
		e, err := a.get(reading, m.Key)
		if err != nil {
			return nil, err
		}
		if hasRecord(e) && !slices.ContainsFunc(found, func(f Entry) bool { return f.Key == e.Key }) {
			found = append(found, e)
		}
	}
	if incomplete != nil && !errors.Is(incomplete, inspect.ErrIncomplete) {
		incomplete = catalog.Detail.With(inspect.ErrIncomplete, incomplete)
	}
	if incomplete != nil {
		return found, catalog.Detail.With(catalog.And.With(catalog.MoreRecords, catalog.TagsUnlisted), incomplete)
	}
	return found, nil
}

// messageFinder queries the broker for the messages of keys, and checks whether a replay would reach a consumer.
type messageFinder struct {
	broker inspect.Broker // may be nil
	topics []string       // Options.Topics
	reader reader
	known  func(context.Context) (*consumers.Known, error)
}

// search returns the messages of k, and how many dead letters and retries in its topics have no key.
func (mf messageFinder) search(
	ctx context.Context, k store.Key, depth int,
) (found []inspect.Message, keyless int, _ error) {
	if mf.broker == nil {
		return nil, 0, errNoBroker
	}
	k.Application = cmp.Or(k.Application, mf.reader.application)
	keys, err := mf.keysInTopics(ctx, k)
	if err != nil {
		return nil, 0, err
	}
	search := query{keys: keys, depth: cmp.Or(depth, settings.ReplayDepth), all: true}
	topics := search.topics()
	withoutKey := map[uint64]bool{}
	var full, foreign, byMessageID bool
	err = mf.scan(ctx, search, func(m inspect.Message) bool {
		switch {
		case k.Application != "" && m.Key.Bounded().Application != k.Bounded().Application:
			foreign = true // a Broker gives all keys the application of its consumer
			return false
		case !slices.Contains(topics, m.Key.Topic):
			return true
		case m.ID == k.ID && m.Key.ID != k.ID:
			byMessageID = true
		case m.Key.ID == "" && (m.Dead || m.Retries > 0):
			withoutKey[m.Number] = true
			return true
		case !hasKey(m, k):
			return true
		}
		i := slices.IndexFunc(found, func(f inspect.Message) bool { return f.Number == m.Number && f.Key == m.Key })
		switch {
		case i >= 0:
			mergeCopy(&found[i], m)
		case len(found) == maxMessages:
			full = true
		default:
			m.Send = nil
			m.Size = len(m.Body)
			m.Body = shortened(m.Body)
			m.ID = printable.Line(m.ID) // a producer can choose the ID
			found = append(found, m)
		}
		return true
	})
	if foreign {
		return nil, 0, catalog.OtherConsumer
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = catalog.Detail.With(catalog.SearchTimedOut, err)
	}
	if byMessageID {
		clear(withoutKey) // They have other message IDs.
	}
	if full {
		err = errors.Join(err, catalog.TooManyMessages.With(maxMessages))
	}
	slices.SortFunc(found, func(a, b inspect.Message) int {
		return cmp.Or(a.Sent.Compare(b.Sent), cmp.Compare(a.ID, b.ID))
	})
	return found, len(withoutKey), err
}

// shortened returns a copy of up to maxBody bytes of a body. It does not cut a UTF-8 character in two.
func shortened(body []byte) []byte {
	n := min(len(body), maxBody)
	for n < len(body) && n > maxBody-utf8.UTFMax && !utf8.RuneStart(body[n]) {
		n--
	}
	return bytes.Clone(body[:n])
}

// keysInTopics returns a copy of k for each topic of the consumer, or only for k.Topic if that is set.
func (mf messageFinder) keysInTopics(ctx context.Context, k store.Key) (keys []store.Key, _ error) {
	topics, err := mf.ownTopics(ctx, k.Application)
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		if k.Topic == "" || k.Topic == topic {
			keys = append(keys, store.Key{Application: k.Application, Topic: topic, Tag: k.Tag, ID: k.ID})
		}
	}
	switch {
	case len(topics) == 0:
		return nil, catalog.NoTopics
	case len(keys) == 0 || !mf.reader.covers(k.Application):
		return nil, catalog.OtherConsumer
	}
	return keys, nil
}

// ownTopics returns Options.Topics or, if there are none, the topics that the consumers of an application report.
func (mf messageFinder) ownTopics(ctx context.Context, application string) ([]string, error) {
	if len(mf.topics) > 0 {
		return mf.topics, nil
	}
	known, err := mf.known(ctx)
	if err != nil {
		return nil, err
	}
	topics := map[string]bool{}
	for _, s := range known.Topics() {
		if application == "" || application == s.Application {
			topics[s.Topic] = true
		}
	}
	if known.NamesAllTopics() && len(topics) > 0 { // The scopes also have the topics that a deploy has removed.
		return slices.Sorted(maps.Keys(topics)), nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	scopes, err := status.ReadScopes(ctx, mf.reader.store, cmp.Or(application, mf.reader.application))
	for _, s := range scopes {
		topics[s.Topic] = true
	}
	return slices.Sorted(maps.Keys(topics)), err
}

// hasKey reports whether the key of m has the ID of k, and those other parts of k that are set.
func hasKey(m inspect.Message, k store.Key) bool {
	if m.Key.ID != k.ID && m.Key.Bounded().ID != k.Bounded().ID {
		return false
	}
	got := m.Key.Bounded()
	want := k.Bounded()
	return cmp.Or(want.Application, got.Application) == got.Application &&
		cmp.Or(want.Topic, got.Topic) == got.Topic && cmp.Or(want.Tag, got.Tag) == got.Tag
}

// mergeCopy combines m with another copy of the same message: a retry, a dead letter or the original. It keeps the
// higher retry count and the earlier send time, and sets Dead if either copy is a dead letter.
func mergeCopy(m *inspect.Message, other inspect.Message) {
	m.Retries = max(m.Retries, other.Retries)
	m.Dead = m.Dead || other.Dead
	if other.Sent.Before(m.Sent) {
		m.Sent = other.Sent
	}
}
