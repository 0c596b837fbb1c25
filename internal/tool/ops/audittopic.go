package ops

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
)

const (
	// clockMargin allows for clock skew, and for the time between two saves of a consumer's settings.
	clockMargin = time.Minute
	// rolloutTime is how long consumers without this library are expected to run alongside the first one that has it.
	rolloutTime = 15 * time.Minute
)

// auditedTopic explains why a message in a topic may have no record although it was handled. It does no I/O.
type auditedTopic struct {
	keySetting string // used by the audit to compute keys
	withJava   bool
	queues     map[string]*auditedQueue
	incomplete bool  // a queue cannot be read, or has lost messages
	compacted  bool  // see Queue.Compacted
	unread     int64 // the number of offsets to read, minus the number of messages read

	history status.History
	loss    time.Time // when the store last lost records; zero if it has not
	loaded  time.Time // when history and loss were read
}

type auditedQueue struct {
	inspect.Queue
	topic *auditedTopic

	from      int64 // the offset at which the audit's range starts
	firstDone int64 // the lowest offset of a done message that was read, or End

	// oldUntil is the offset after the last message whose record may have expired or been lost.
	oldUntil int64
	// expiredUntil is like oldUntil, but ignores losses.
	expiredUntil int64
}

// observe notes that a message was read. It copies the strings, which may share their memory with a body.
func (t *auditedTopic) observe(m *inspect.Message) auditItem {
	it := auditItem{
		queue: t.queues[m.Queue], offset: m.Offset, id: strings.Clone(m.ID), tag: strings.Clone(m.Tag), key: m.Key,
		number: m.Number, checksum: m.Checksum, fingerprint: m.Fingerprint, stored: m.Stored, unreadable: m.Err != nil,
	}
	it.key.ID = strings.Clone(m.Key.ID)
	it.key.Tag = strings.Clone(m.Key.Tag)
	t.unread--
	if t.tooOld(&it) {
		it.queue.oldUntil = max(it.queue.oldUntil, it.offset+1)
	}
	if t.tooOldWithoutLoss(&it) {
		it.queue.expiredUntil = max(it.queue.expiredUntil, it.offset+1)
	}
	return it
}

// lacksMessages reports whether compaction may have removed some of the requested messages. Without compaction, an
// offset that has no message belongs to a transaction marker or an aborted transaction.
func (t *auditedTopic) lacksMessages() bool { return t.compacted && t.unread > 0 }

// explain returns the status of a committed message without a record, retry or dead letter, or "" if the topic's
// history does not explain that.
func (t *auditedTopic) explain(it *auditItem) (status, reason string) {
	if t.filtered(it, it.stored.Add(clockMargin)) {
		return auditFiltered, ""
	}
	if reason := t.doubt(it); reason != "" {
		return auditCannotTell, reason
	}
	return "", ""
}

// doubt returns why a missing record proves nothing about a message, or "".
func (t *auditedTopic) doubt(it *auditItem) string {
	switch {
	case it.queue.Committed < 0:
		return "the group has no known offset in its queue"
	case t.lost(it):
		return "the store may have lost records at " + localtime.Format(t.loss)
	}
	return t.otherDoubt(it, it.queue.oldUntil)
}

// onlyLost reports whether a loss of records is the only reason why a message may be missing its done record.
func (t *auditedTopic) onlyLost(it *auditItem) bool {
	return it.queue.Committed >= 0 && t.lost(it) && t.otherDoubt(it, it.queue.expiredUntil) == ""
}

// otherDoubt is like doubt, but ignores a loss. The messages before the offset oldUntil count as old.
func (t *auditedTopic) otherDoubt(it *auditItem, oldUntil int64) string {
	switch {
	case len(t.history.Periods) == 0:
		return "no consumer has saved its settings in this store: use the RocketMQ or Kafka listener's Run or Attach"
	case t.withJava:
		return "a Java consumer may have handled it"
	case t.beforeHistory(it):
		return "it may have been handled without this store, whose history starts at " +
			localtime.Format(t.history.Periods[0].From)
	}
	for p := range t.periodsOf(it) {
		switch {
		case p.Key != t.keySetting:
			return fmt.Sprintf("consumers have used the key %q, but the audit uses %q", p.Key, t.keySetting)
		case expired(it.stored, p):
			return fmt.Sprintf("its record may have expired: the retention is %v", p.Retention)
		case p.Unprotected:
			return "it may have run without a record, in shadow mode or with on_store_down: run"
		case p.Unknown:
			return "it may have been filtered: the subscription is in SQL92, or the consumer is wrapped"
		case p.Excludes(it.tag):
			return "it may have been filtered: the subscribed tags have changed"
		}
	}
	switch {
	case it.unreadable:
		return "its key or fingerprint cannot be computed, and no dead letter was found"
	case it.offset < oldUntil || it.stored.After(t.loaded.Add(clockMargin)):
		return "its age is unknown, because the timestamps of its queue are out of order"
	}
	return ""
}

// tooOld reports whether a message is from a time whose records may be missing.
func (t *auditedTopic) tooOld(it *auditItem) bool { return t.lost(it) || t.tooOldWithoutLoss(it) }

func (t *auditedTopic) tooOldWithoutLoss(it *auditItem) bool {
	for p := range t.periodsOf(it) {
		if p.Key != t.keySetting || p.Unprotected || expired(it.stored, p) {
			return true
		}
	}
	return t.beforeHistory(it)
}

// periodsOf yields the periods in which a consumer may have received the message: those that ended after it was stored.
func (t *auditedTopic) periodsOf(it *auditItem) func(yield func(*status.Period) bool) {
	return func(yield func(*status.Period) bool) {
		for i := range t.history.Periods {
			if p := &t.history.Periods[i]; it.stored.Before(p.Until.Add(clockMargin)) && !yield(p) {
				return
			}
		}
	}
}

// filtered reports whether all consumers between the arrival of a message and the given time have excluded its tag.
func (t *auditedTopic) filtered(it *auditItem, until time.Time) (excluded bool) {
	for p := range t.periodsOf(it) {
		if p.From.After(until) {
			break
		}
		if !p.Excludes(it.tag) {
			return false
		}
		excluded = true
	}
	return excluded
}

func (t *auditedTopic) skipsConflicts(it *auditItem) (skips bool) {
	for p := range t.periodsOf(it) {
		if !p.SkipConflicts {
			return false
		}
		skips = true
	}
	return skips
}

func (t *auditedTopic) lost(it *auditItem) bool { return it.stored.Before(t.loss.Add(clockMargin)) }

// knowsFirstStart reports whether the history goes back to the first start of the group.
func (t *auditedTopic) knowsFirstStart() bool {
	return len(t.history.Periods) > 0 && t.history.Periods[0].From.Before(t.history.Started.Add(clockMargin))
}

// beforeHistory reports whether the group may have passed a message before its consumers saved their settings.
func (t *auditedTopic) beforeHistory(it *auditItem) bool {
	if t.knowsFirstStart() && it.offset >= t.history.FirstOffsets[it.queue.Name] {
		return false
	}
	return len(t.history.Periods) == 0 || it.stored.Before(t.history.Periods[0].From.Add(rolloutTime))
}

// duplicateWindow returns how far before since the audit must look for earlier messages with the same keys. Their
// records may have caused consumers to skip a duplicate, and then expired. It returns 0 if no such record can
// have expired yet.
func (t *auditedTopic) duplicateWindow(since time.Time) (longest time.Duration) {
	for _, p := range t.history.Periods {
		hadRecords := since.Before(p.Until.Add(p.Retention + clockMargin))
		if hadRecords && (!t.knowsFirstStart() || expired(p.From, &p)) {
			longest = max(longest, p.Retention)
		}
	}
	return longest
}

// brokerDelay returns the longest time for which the broker delays a retry before it appears in the retry topic.
func (t *auditedTopic) brokerDelay() time.Duration {
	if len(t.history.Periods) == 0 {
		return settings.MaxRetryAfter
	}
	var delays []time.Duration
	for _, p := range t.history.Periods {
		delays = append(delays, p.BrokerDelay)
	}
	return slices.Max(delays)
}

// expired reports whether a record may have expired if it was written in the period p, and not before written.
func expired(written time.Time, p *status.Period) bool {
	age := min(time.Since(written), time.Since(p.From))
	return age > p.Retention-min(clockMargin, p.Retention/2)
}
