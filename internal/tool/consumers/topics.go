package consumers

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Topics returns the topics listed in the current settings, each with its application and without a tag.
func (k *Known) Topics() (topics []status.Scope) {
	for _, v := range k.current {
		for name := range v.Topics {
			if name != status.AnyTopic {
				topics = append(topics, status.Scope{Application: v.Application, Topic: name})
			}
		}
	}
	return topics
}

// NamesAllTopics reports whether Topics is complete. Some clients hide their subscriptions.
func (k *Known) NamesAllTopics() bool {
	hides := func(v status.Version) bool { return v.Topics[status.AnyTopic] != nil }
	return len(k.current) > 0 && !slices.ContainsFunc(k.current, hides)
}

// Consumes reports whether a key could belong to a message that the consumers receive, or received with earlier
// settings. It returns true if nothing is known about them. Consumers that hide their subscriptions count as reading
// the given topics, or all if there are none.
func (k *Known) Consumes(key store.Key, topics []string) bool {
	key = key.Bounded()
	var own []status.Settings
	for _, v := range slices.Concat(k.current, k.earlier) {
		if (store.Key{Application: v.Application}).Bounded().Application == key.Application {
			own = append(own, v.Settings)
		}
	}
	listed := k.expected.listed()
	switch {
	case len(own) == 0 && k.Settings != nil:
		return false
	case len(own) == 0 && len(listed) == 0:
		return true
	case len(own) == 0:
		own = []status.Settings{{Broker: k.expected.Values[BrokerKey], Topics: listed}}
	}
	return slices.ContainsFunc(own, func(s status.Settings) bool { return reads(s, key, topics) })
}

// reads reports whether a consumer with these settings reads the topic and the tag of a bounded key.
func reads(s status.Settings, key store.Key, topics []string) bool {
	if s.Topics[status.AnyTopic] != nil && len(topics) == 0 {
		return true
	}
	for _, name := range slices.AppendSeq(slices.Clone(topics), maps.Keys(s.Topics)) {
		values := s.Topic(name)
		if values == nil {
			continue
		}
		for tag := range strings.SplitSeq(cmp.Or(values["tags"], "*"), "||") {
			tag = strings.TrimSpace(tag)
			if values["key_without_tag"] == "true" || s.Broker == status.Kafka {
				tag = ""
			}
			own := store.Key{Topic: name, Tag: tag}.Bounded()
			if own.Topic == key.Topic && (tag == "*" || own.Tag == key.Tag) {
				return true
			}
		}
	}
	return false
}

// ChangedFingerprint reports whether the consumers have had different fingerprint settings for a key's topic since the
// given time.
func (k *Known) ChangedFingerprint(key store.Key, since time.Time) bool {
	stoppedBefore := func(v status.Version) bool { return v.Idle() > time.Since(since) }
	expressions := map[string]bool{}
	for _, v := range slices.Concat(k.current, slices.DeleteFunc(slices.Clone(k.earlier), stoppedBefore)) {
		if topic := v.Topic(key.Topic); topic != nil && v.Application == key.Application {
			expressions[topic["fingerprint"]] = true
		}
	}
	return len(expressions) > 1
}
