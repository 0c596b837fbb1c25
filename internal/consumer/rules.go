package consumer

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/keycheck"
)

// Rules holds the key setting and policy for each topic. It is immutable, so it needs
// no lock. The methods that compute keys are in key.go.
type Rules[M any] struct {
	Options Options // with the defaults filled in

	broker   Broker[M]
	byTopic  map[string]*key.Topic
	fallback *key.Topic // for topics that are not in byTopic
	once     *onceLog   // the consumer's; it outlives these rules
}

// Keyed is a [Consumer], its [Rules], or a listener that embeds one as this interface. Its method is unexported, so it
// does not become a part of the listener's API.
type Keyed[M any] interface {
	currentRules() *Rules[M]
}

// DeliveryOf returns the key and the policy for a message. The error explains why it would not run.
func DeliveryOf[M any](k Keyed[M], source M) (dedup.Delivery, error) {
	r := k.currentRules()
	var m Message
	var d dedup.Delivery
	r.broker.Decode(source, &m)
	err := r.fillDelivery(&d, &m, r.of(m.Topic))
	return d, err
}

// KeyNameOf returns the name of a topic's key setting, as recorded in its history.
func KeyNameOf[M any](k Keyed[M], topic string) string { return k.currentRules().keyName(topic) }

// newRules returns the rules for options whose defaults are filled in.
func newRules[M any](b Broker[M], o Options, once *onceLog) *Rules[M] {
	complete := func(t key.Topic) *key.Topic {
		t = o.inherit(t)
		t.Key = b.onCopy(t.Key)
		t.Fingerprint = b.onCopy(t.Fingerprint)
		t.Policy = b.FitPolicy(t.Policy)
		return &t
	}
	r := &Rules[M]{Options: o, broker: b, byTopic: map[string]*key.Topic{}, fallback: complete(key.Topic{}), once: once}
	for _, t := range o.Topics {
		r.byTopic[t.Name] = complete(t)
	}
	return r
}

//nolint:unused // It implements Keyed, which the linter does not see for a generic type.
func (r *Rules[M]) currentRules() *Rules[M] { return r }

// of returns the settings of a topic. Do not change them.
func (r *Rules[M]) of(topic string) *key.Topic {
	if t := r.byTopic[topic]; t != nil {
		return t
	}
	return r.fallback
}

// keySetting describes how a topic's business keys are built, so that a changed setting can be detected.
func (r *Rules[M]) keySetting(topic string) keycheck.Setting {
	t := r.of(topic)
	name := keycheck.Name(t.Key, r.broker.DefaultKey, t.KeyWithoutTag)
	if r.broker.KeyAlias != nil {
		name = r.broker.KeyAlias(name)
	}
	return keycheck.Setting{Name: name, SameAs: t.SameKeyAs, Policy: t.Policy}
}

// keyName returns the name of a topic's key setting for logs and audits. It is never empty.
func (r *Rules[M]) keyName(topic string) string {
	switch name := r.keySetting(topic).Name; {
	case name != "":
		return name
	case r.of(topic).KeyWithoutTag:
		return "default without tag"
	}
	return "default"
}

// describeKeys returns the key setting that the topics share, such as "json:order.no", or else that of each topic.
func (r *Rules[M]) describeKeys(topics []string) string {
	if len(topics) == 0 {
		return r.keyName("")
	}
	first := r.keyName(topics[0])
	if !slices.ContainsFunc(topics, func(topic string) bool { return r.keyName(topic) != first }) {
		return first
	}
	var each []string
	for _, topic := range topics {
		each = append(each, topic+": "+r.keyName(topic))
	}
	return strings.Join(each, ", ")
}

func (r *Rules[M]) warnOnce(m *Message, text string) { r.logOnce(slog.LevelWarn, m, text) }

// logOnce logs a text about a message, unless it was already logged for the message's topic.
func (r *Rules[M]) logOnce(level slog.Level, m *Message, text string) {
	if !m.preview && r.once.firstTime(text, m.Topic) {
		r.once.log.Log(context.Background(), level, "dedup: "+text,
			"consumerGroup", r.Options.Group, "topic", m.Topic, "msgId", r.loggedID(m))
	}
}
