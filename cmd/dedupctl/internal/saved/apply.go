package saved

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/consumers"
)

// placeholder is the expression that replaces a Go function in a configuration. It works on every broker and with every
// record format, and its results are never used.
const placeholder = "body"

// Functions records which of a topic's settings are Go functions that exist only in the service.
type Functions struct{ Key, Fingerprint bool }

// Apply returns c updated with the consumers' settings, except for the store settings. The result contains the topics
// listed in the settings, plus any topics in other that status.AnyTopic covers. Apply also returns the topics that use
// Go functions.
func Apply(c config.Config, s status.Settings, other []string) (config.Config, map[string]Functions, error) {
	errs := []error{consumerFields(&c).parse(s.Values)}
	c.RocketMQ.Namespace = s.Namespace
	c.PauseAfter = 0 // The tool does not need it, and a listener would reject it if the consumers turn out to be ordered.
	c.Defaults = config.Policy{}
	c.Topics = nil
	functions := map[string]Functions{}
	names := slices.AppendSeq(slices.Clone(other), maps.Keys(s.Topics))
	slices.Sort(names) // status.AnyTopic sorts before all names except those starting with a percent sign.
	for _, name := range slices.Compact(names) {
		t := config.Topic{Name: name}
		errs = append(errs, topicFields(&t).parse(s.Topic(name)))
		f := Functions{Key: replaceFunction(&t.Key), Fingerprint: replaceFunction(&t.Fingerprint)}
		if name == status.AnyTopic || c.Defaults == (config.Policy{}) {
			// The library's own defaults may not suit the consumers' retries, and a listener would reject them.
			c.Defaults = t.Policy
			c.Defaults.MaxAttempts = 0
			c.Defaults.BusyWait = 0
		}
		if name == status.AnyTopic || s.Topic(name) == nil {
			continue
		}
		c.Topics = append(c.Topics, t)
		if f != (Functions{}) {
			functions[name] = f
		}
	}
	return c, functions, errors.Join(errs...)
}

// ReplaceCustom does for a file what [Apply] does for saved settings. It returns a copy of c that needs none of the
// service's Go functions, and the topics that use them. Never use the keys or fingerprints computed for those topics.
func ReplaceCustom(c config.Config) (config.Config, map[string]Functions) {
	functions := map[string]Functions{}
	c.Topics = slices.Clone(c.Topics)
	for i, t := range c.Topics {
		f := Functions{Key: t.Key == keyexpr.Custom, Fingerprint: t.Fingerprint == keyexpr.Custom}
		if f.Key {
			c.Topics[i].Key = placeholder
		}
		if f.Fingerprint {
			c.Topics[i].Fingerprint = placeholder
		}
		if f != (Functions{}) {
			functions[t.Name] = f
		}
	}
	return c, functions
}

// replaceFunction replaces an expression that the tool cannot or must not evaluate. That includes one that
// only the consumer's version of the library accepts.
func replaceFunction(expression *string) (replaced bool) {
	if *expression == "" || (*expression != status.Function && !isCostly(*expression) && parses(*expression)) {
		return false
	}
	*expression = placeholder
	return true
}

func parses(expression string) bool {
	_, err := key.Parse(expression, nil)
	return err == nil
}

// Limits of a saved key expression.
const (
	maxExpression = 500 // bytes
	maxModifiers  = 3   // in one path, such as @fromstr
)

// isCostly reports whether an expression could use up the tool's memory. In a JSON path, each pair of brackets and
// each modifier can double the size of the body.
func isCostly(expression string) bool {
	return len(expression) > maxExpression || slices.ContainsFunc(keyexpr.Fields(expression), func(field string) bool {
		path, isJSON := strings.CutPrefix(field, "json:")
		return isJSON && (strings.Contains(path, "[") || strings.Count(path, "@") > maxModifiers)
	})
}

// ApplyToStore returns c updated with the consumers' record format and store layers. It keeps c's addresses and table.
// It adds a Redis cache only if c has a Redis address, and never removes a cache.
func ApplyToStore(c config.Config, versions []status.Version) (config.Config, error) {
	if len(versions) == 0 {
		return c, nil
	}
	v := versions[max(slices.IndexFunc(versions, consumers.HasRedisCache), 0)]
	s := &c.Store
	prefix := s.Redis.Prefix
	err := formatFields(s).parse(v.Values)
	if s.Type == "redis" { // The settings were found under this prefix, so a different one must be forged.
		s.Redis.Prefix = prefix
	}
	recent := v.Values["store.layered.recent"]
	reachable := recent == "memory" || (recent == "redis" && len(s.Redis.Addrs) > 0)
	switch {
	case !reachable:
	case s.Type != "layered":
		s.Layered.Index = s.Type
		s.Layered.Recent = recent
		s.Type = "layered"
	case recent == "redis":
		s.Layered.Recent = recent
	}
	return c, err
}

// UnconfirmedTopics returns an error if the tool would replay through a Kafka topic whose name comes only from the
// store. Anyone who can write to the store could otherwise direct the operator's account to any topic.
func UnconfirmedTopics(given, learned config.Config) error {
	k := learned.Kafka
	var variables []string
	check := func(variable, name, givenName, suffix string) {
		if name != "" && name != givenName && name != k.Group+suffix {
			variables = append(variables, variable+"="+printable.ShellWord(name))
		}
	}
	check("DEDUP_KAFKA_RETRY_TOPIC", k.RetryTopic, given.Kafka.RetryTopic, "-retry")
	check("DEDUP_KAFKA_DEAD_LETTER_TOPIC", k.DeadLetterTopic, given.Kafka.DeadLetterTopic, "-dead")
	if len(variables) == 0 {
		return nil
	}
	return catalog.TopicsUnconfirmed.With(strings.Join(variables, " "))
}
