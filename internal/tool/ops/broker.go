package ops

import (
	"cmp"
	"context"
	"errors"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// checkGroup sets an error on each key whose topic has no consumer in the group to receive a replayed message.
func (mf messageFinder) checkGroup(ctx context.Context, c Change, changes []keyChange) {
	rejections := map[string]error{} // by topic
	for i := range changes {
		s := &changes[i]
		topic := changes[i].Entry.Key.Topic
		if s.message == nil { // If another message was found, a rejection replaces the advice to use --message-id.
			continue
		}
		if _, asked := rejections[topic]; !asked {
			rejections[topic] = mf.broker.CheckGroup(ctx, topic, c.DryRun)
		}
		if rejections[topic] != nil {
			s.Err = catalog.Detail.With(catalog.NoConsumer, rejections[topic])
		}
	}
}

// findByKey searches the broker for the message to replay for each key, and sets an error on keys without one.
// Several messages can share a key, such as an order and its correction. The newest is used only if neither the
// record nor the operator specifies a message.
func (mf messageFinder) findByKey(ctx context.Context, c Change, changes []*keyChange) error {
	search := query{depth: cmp.Or(c.Depth, settings.ReplayDepth)}
	if c.MessageID != "" {
		search.messageIDs = []string{c.MessageID}
	}
	open := map[store.Key]*keyChange{} // the keys whose message is not found yet
	for _, s := range changes {
		search.keys = append(search.keys, s.Entry.Key)
		open[s.Entry.Key.Bounded()] = s
	}
	if len(open) == 0 {
		return nil
	}
	err := mf.scan(ctx, search, func(m inspect.Message) bool {
		if s := open[m.Key.Bounded()]; s != nil && s.consider(m, c.MessageID) {
			delete(open, m.Key.Bounded())
		}
		return len(open) > 0
	})
	incomplete := errors.Is(err, inspect.ErrIncomplete)
	for _, s := range open {
		switch {
		case incomplete:
			s.Err = catalog.Detail.With(catalog.NoMessage, err)
		case s.message == nil:
			s.Err = catalog.NotAmongLatest.With(search.depth)
		case c.MessageID != "" || s.Entry.Record.Owner.Message() != 0:
			s.Err = catalog.OtherMessage.With(printable.ShellWord(s.MessageID))
		}
	}
	if incomplete {
		return nil
	}
	return err
}

// consider picks m as the message to replay if the operator or the record specifies it (exact is then true), or if m is
// the newest found so far.
func (s *keyChange) consider(m inspect.Message, id string) (exact bool) {
	exact = printable.Line(m.ID) == printable.Line(id)
	if id == "" {
		named := s.Entry.Record.Owner.Message()
		exact = m.Number == named || (named != 0 && m.OtherNumber == named)
	}
	if exact || s.message == nil || m.Sent.After(s.message.Sent) {
		s.setMessage(m)
	}
	return exact
}
