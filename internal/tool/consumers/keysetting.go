package consumers

import (
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// KeySetting describes how one version of the consumers builds the keys of a topic.
type KeySetting struct {
	Application string
	Topic       string // may be status.AnyTopic
	Expression  string // as in the configuration file
	WithoutTag  bool

	broker      string
	usesDefault bool // a message without a business key can run under the default key
}

// KeySettings returns the current key settings of an application's topic. Either may be "" for all. If no consumer has
// saved its settings, it returns the expected ones.
func (k *Known) KeySettings(application, topic string) (all []KeySetting) {
	versions := k.current
	if len(versions) == 0 {
		expected := status.Settings{
			Application: application, Broker: k.expected.Values[BrokerKey], Topics: k.expected.listed(),
		}
		versions = []status.Version{{Settings: expected}}
	}
	for _, v := range versions {
		names := []string{topic}
		if topic == "" {
			names = topicNames(v.Topics, nil)
		}
		for _, name := range names {
			values := v.Topic(name)
			if values == nil || (application != "" && application != v.Application) {
				continue
			}
			hasTombstones := v.Broker == status.Kafka
			all = append(all, KeySetting{
				Application: v.Application, Topic: name, Expression: values["key"],
				WithoutTag: values["key_without_tag"] == "true", broker: v.Broker,
				usesDefault: values["missing_key"] == key.MissingRun.String() || values["mode"] == "shadow" || hasTombstones,
			})
		}
	}
	return all
}

// KeyExpressions returns the key expressions of a topic, including those of consumers that have stopped.
func (k *Known) KeyExpressions(application, topic string) (all []string) {
	for _, s := range k.KeySettings(application, topic) {
		all = append(all, s.Expression)
	}
	for _, v := range k.earlier {
		if values := v.Topic(topic); values != nil && v.Application == application {
			all = append(all, values["key"])
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// CanProduce reports whether a message can get this ID under the setting, or under one of the older expressions. It
// returns false only if that is certain.
func (s KeySetting) CanProduce(id string, older []string) bool {
	expressions := append(slices.Clone(older), s.Expression)
	if s.usesDefault {
		expressions = append(expressions, "default")
	}
	return slices.ContainsFunc(expressions, func(expression string) bool {
		matches, err := regexp.MatchString("(?s)^(?:"+s.pattern(expression)+")$", id)
		return matches || err != nil
	})
}

// Patterns for IDs and their parts.
const (
	anyValue     = `.+`
	bodyHash     = `[0-9a-f]{64}`
	kafkaDefault = `-?\d+@-?\d+@-?\w+@[0-9a-f]{8}`

	// A group can change its protocol, so this matches the default keys of both the remoting protocol and gRPC.
	// The second form is also that of a transactional message.
	rocketMQDefault = `[0-9A-Fa-f]{16,}:.*:-?\w+|.*:[0-9a-f]{32}`
)

// pattern returns a regular expression that matches at least all IDs that a key expression can produce.
func (s KeySetting) pattern(expression string) string {
	_, err := key.Parse(expression, nil) // It fails for a Go function, and for the syntax of a later version.
	switch {
	case expression == "default" && s.broker == status.Kafka:
		return kafkaDefault
	case expression == "default" && s.broker != "":
		return rocketMQDefault
	case err != nil:
		return anyValue
	}
	t, _ := keyexpr.Split(expression) // Parse has split it, too.
	var pattern strings.Builder
	for i, text := range t.Texts {
		pattern.WriteString(regexp.QuoteMeta(text))
		switch {
		case i == len(t.Placeholders):
		case t.Placeholders[i] == "body":
			pattern.WriteString(bodyHash)
		default:
			pattern.WriteString(anyValue)
		}
	}
	return pattern.String()
}
