package consumers

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
)

// BrokerKey is the name under which the kind of broker is compared. It is not a configuration key.
const BrokerKey = "broker"

// identifying lists the settings that say which consumers and which store are meant.
var identifying = []string{BrokerKey, "application", "store.redis.prefix", "store.layered.recent"}

// essential lists the settings that decide which record a message has, or what a change does. The tool does not act
// while the file or the running consumers disagree about one of them.
var essential = slices.Concat(identifying, []string{
	"rocketmq.orderly", "kafka.order", "kafka.retry_topic", "kafka.dead_letter_topic",
	"name", "key", "key_without_tag", "missing_key", "fingerprint", "mode",
})

// Difference is a setting for which two sources have different values.
type Difference struct {
	Topic  string // "" for a setting of the whole consumer
	Key    string // as in the configuration file
	Values [2]string
}

// essential reports whether the tool could find or change the wrong thing with the wrong value.
func (d Difference) essential() bool { return slices.Contains(essential, d.Key) }

// Describe returns a sentence about the difference, given the names of the two sources.
func (d Difference) Describe(first, second any) catalog.Text {
	var setting any = d.Key
	switch {
	case d.Key == "name":
		return catalog.TopicOnlyIn.With(d.Topic, first, second)
	case d.Topic == status.AnyTopic:
		setting = catalog.OfAllTopics.With(d.Key)
	case d.Topic != "":
		setting = catalog.OfTopic.With(d.Key, d.Topic)
	}
	return catalog.ValueDiffers.With(setting, shown(d.Values[0]), first, shown(d.Values[1]), second)
}

func shown(value string) any {
	switch value {
	case "":
		return catalog.NotSet
	case status.Function:
		return catalog.GoFunction
	}
	return value
}

// choose returns the settings that the tools use. During a rolling deploy there are several versions. It then
// takes those that agree best with the expected settings, and joins their topics. It also returns a sentence for each
// essential setting in which those versions differ. versions must not be empty.
func choose(versions []status.Version, e Expected) (chosen status.Settings, undecided []catalog.Text) {
	contradictions := func(v status.Version) int {
		return len(slices.DeleteFunc(e.compare(v.Settings), func(d Difference) bool { return !d.essential() }))
	}
	best := slices.MinFunc(versions, func(a, b status.Version) int {
		return cmp.Or(contradictions(a)-contradictions(b), len(b.Topics)-len(a.Topics))
	})
	chosen = best.Settings
	chosen.Topics = map[string]status.Values{}
	var equal []status.Version
	for _, v := range versions {
		if contradictions(v) > contradictions(best) {
			continue
		}
		for _, other := range equal {
			undecided = append(undecided, compareVersions(other, v)...)
		}
		equal = append(equal, v)
		maps.Copy(chosen.Topics, v.Topics)
	}
	maps.Copy(chosen.Topics, best.Topics) // The retention of one version may not suit the retries of another.
	return chosen, undecided
}

// compareVersions returns a sentence for each essential setting in which two versions differ.
func compareVersions(a, b status.Version) (sentences []catalog.Text) {
	differences := compare("", withBroker(a.Settings), withBroker(b.Settings))
	for _, topic := range topicNames(a.Topics, b.Topics) {
		differences = append(differences, compare(topic, a.Topic(topic), b.Topic(topic))...)
	}
	for _, d := range differences {
		if d.essential() {
			sentences = append(sentences, d.Describe(a.Processes[0], b.Processes[0]))
		}
	}
	return sentences
}

func withBroker(s status.Settings) status.Values {
	values := status.Values{BrokerKey: s.Broker}
	maps.Copy(values, s.Values)
	return values
}

// compare returns the expected settings in which the consumers have a different value, with the expected value first.
func (e Expected) compare(s status.Settings) []Difference {
	theirs := withBroker(s)
	switch s.Broker {
	case "":
		delete(theirs, BrokerKey)
	case status.RocketMQGRPC: // The address of a name server does not reveal the protocol.
		theirs[BrokerKey] = status.RocketMQ
	}
	differences := compare("", e.Values, theirs)
	listed := e.listed()
	for _, name := range topicNames(s.Topics, listed) {
		expected, isListed := listed[name]
		if !isListed {
			expected = e.Topics[status.AnyTopic]
		}
		switch {
		case s.Topic(name) == nil:
			differences = append(differences, Difference{Topic: name, Key: "name"})
		case name != status.AnyTopic || len(listed) == 0:
			differences = append(differences, compare(name, expected, s.Topic(name))...)
		}
	}
	return differences
}

// listed returns the topics that are expected by name.
func (e Expected) listed() map[string]status.Values {
	topics := map[string]status.Values{}
	for name, values := range e.Topics {
		if name != status.AnyTopic {
			topics[name] = values
		}
	}
	return topics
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
	case "key":
		return onePiece.ReplaceAllString(cmp.Or(value, "default"), "$1")
	case "fingerprint":
		return onePiece.ReplaceAllString(value, "$1")
	case "tags":
		tags := strings.FieldsFunc(value, func(r rune) bool { return r == '|' || r == ' ' || r == '*' })
		return strings.Join(slices.Sorted(slices.Values(tags)), " ")
	case "max_attempts", "busy_wait": // In a topic of the file, a negative value means off.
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
