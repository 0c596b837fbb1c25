// Package saved turns the settings that consumers have saved in their store into a configuration for dedupctl, and
// compares them with the configuration that the operator has given. It does no I/O. Start with [Choose].
//
// Anyone who can write to the store can forge the settings. So only those in fields.go are read, and none of them is an
// address, an account, a file or a part of TLS.
package saved

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// brokerKey is the name under which the kind of broker is compared. It is no key of the configuration.
const brokerKey = "broker"

// essential lists the settings that decide which record a message has, or what a change does. The tool does not act
// while the file or the running consumers disagree about one of them.
var essential = []string{
	brokerKey, "application", "store.redis.prefix", "store.layered.recent",
	"rocketmq.orderly", "kafka.order", "kafka.retry_topic", "kafka.dead_letter_topic",
	"name", "key", "key_without_tag", "missing_key", "fingerprint", "retention", "mode",
}

// Difference is a setting for which two sources have different values.
type Difference struct {
	Topic  string // "" for a setting of the whole consumer
	Key    string // as in the configuration file
	Values [2]string
}

// Essential reports whether the tool could find or change the wrong thing with the wrong value.
func (d Difference) Essential() bool { return slices.Contains(essential, d.Key) }

// Describe returns a sentence about the difference, given the names of the two sources.
func (d Difference) Describe(first, second string) string {
	setting := d.Key
	switch {
	case d.Key == "name":
		return fmt.Sprintf("the topic %s is in %s, but not in %s", d.Topic, first, second)
	case d.Topic == status.AnyTopic:
		setting += " of all topics"
	case d.Topic != "":
		setting += " of topic " + d.Topic
	}
	return fmt.Sprintf("%s is %s in %s, but %s in %s", setting, shown(d.Values[0]), first, shown(d.Values[1]), second)
}

func shown(value string) string {
	switch value {
	case "":
		return "not set"
	case status.Function:
		return "a Go function"
	}
	return value
}

// Choice is the result of [Choose].
type Choice struct {
	status.Settings // of the consumers; where they disagree, of one of them

	// Differences has what the given configuration sets to another value than the consumers, with its own value first.
	Differences []Difference

	// Undecided has a sentence for each essential setting in which the running consumers differ, and which the given
	// configuration does not decide.
	Undecided []string
}

// Choose returns the settings with which the tool works. During a rolling deploy there are several versions. It then
// takes those that agree best with what the configuration sets, and joins their topics. versions must not be empty.
func Choose(versions []status.Version, given config.Config) Choice {
	contradictions := func(v status.Version) int {
		return len(slices.DeleteFunc(compareGiven(given, v.Settings), func(d Difference) bool { return !d.Essential() }))
	}
	best := slices.MinFunc(versions, func(a, b status.Version) int { return contradictions(a) - contradictions(b) })
	choice := Choice{Settings: best.Settings}
	choice.Topics = map[string]status.Values{}
	var chosen []status.Version
	for _, v := range versions {
		if contradictions(v) > contradictions(best) {
			continue
		}
		for _, other := range chosen {
			choice.Undecided = append(choice.Undecided, compareVersions(other, v)...)
		}
		chosen = append(chosen, v)
		maps.Copy(choice.Topics, v.Topics)
	}
	choice.Differences = compareGiven(given, choice.Settings)
	return choice
}

// compareVersions returns a sentence for each essential setting in which two versions differ.
func compareVersions(a, b status.Version) (sentences []string) {
	differences := compare("", withBroker(a.Settings), withBroker(b.Settings))
	for _, topic := range topicNames(a.Topics, b.Topics) {
		differences = append(differences, compare(topic, a.Topic(topic), b.Topic(topic))...)
	}
	for _, d := range differences {
		if d.Essential() {
			sentences = append(sentences, d.Describe(a.Processes[0], b.Processes[0]))
		}
	}
	return sentences
}

func withBroker(s status.Settings) status.Values {
	values := status.Values{brokerKey: s.Broker}
	maps.Copy(values, s.Values)
	return values
}

// compareGiven returns the settings that a configuration sets to another value than the consumers. What it leaves out
// is no difference.
func compareGiven(c config.Config, s status.Settings) []Difference {
	given := valuesOf(c)
	maps.DeleteFunc(given, func(key, _ string) bool { return !c.IsSet(key) })
	if s.Broker != "" && len(c.Kafka.Brokers) > 0 {
		given[brokerKey] = status.Kafka
	}
	if s.Broker != "" && s.Broker != status.RocketMQGRPC && len(c.RocketMQ.NameServers) > 0 {
		given[brokerKey] = status.RocketMQ
	}
	differences := compare("", given, withBroker(s))
	listed := map[string]status.Values{}
	for _, t := range c.Topics {
		listed[t.Name] = nil
	}
	for _, name := range topicNames(s.Topics, listed) {
		theirs := s.Topic(name)
		switch {
		case theirs == nil:
			differences = append(differences, Difference{Topic: name, Key: "name"})
		case name != status.AnyTopic || len(c.Topics) == 0:
			differences = append(differences, compare(name, givenTopic(c, name), theirs)...)
		}
	}
	return differences
}

// givenTopic returns the settings that a configuration sets for a topic, or for all topics.
func givenTopic(c config.Config, name string) status.Values {
	i := slices.IndexFunc(c.Topics, func(t config.Topic) bool { return t.Name == name })
	given := status.Values{}
	for key, value := range topicFields(&config.Topic{Policy: c.Defaults}).values() {
		switch {
		case c.IsSet(fmt.Sprintf("topics[%d].%s", i, key)):
			given[key] = topicFields(&c.Topics[i]).values()[key]
		case c.IsSet("defaults." + key):
			given[key] = value
		}
	}
	return given
}

// compare returns the differences in the settings that both a and b have.
func compare(topic string, a, b status.Values) (differences []Difference) {
	for _, key := range slices.Sorted(maps.Keys(a)) {
		if other, found := b[key]; found && normalized(key, a[key]) != normalized(key, other) {
			differences = append(differences, Difference{topic, key, [2]string{a[key], other}})
		}
	}
	return differences
}

// onePiece matches a template that is equal to the plain expression inside it.
var onePiece = regexp.MustCompile(`^\{([^{}]+)\}$`)

// normalized returns one text for all ways to write a value.
func normalized(key, value string) string {
	switch key {
	case "key", "missing_key":
		return onePiece.ReplaceAllString(cmp.Or(value, "default"), "$1")
	case "fingerprint":
		return onePiece.ReplaceAllString(value, "$1")
	case "tags":
		tags := strings.FieldsFunc(value, func(r rune) bool { return r == '|' || r == ' ' || r == '*' })
		return strings.Join(slices.Sorted(slices.Values(tags)), " ")
	case "max_attempts", "busy_wait": // In a topic of the file, a value below zero means off.
		if strings.HasPrefix(value, "-") || value == "0s" {
			return "0"
		}
	}
	return value
}

func topicNames(a, b map[string]status.Values) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(names)
	return slices.Compact(names)
}
