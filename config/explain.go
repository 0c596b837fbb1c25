package config

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Explain converts an error from a constructor whose options came from c into [Problems], with the configuration key of
// each rejected option. Any other error is returned unchanged. Packages open and openkafka call Explain for you.
func (c Config) Explain(err error) error {
	r := newReport(c.source)
	for _, e := range settings.FieldErrors(err) {
		c.reportOption(e, r)
	}
	if len(r.problems) == 0 {
		return err
	}
	return r.err()
}

// optionKeys returns the key for each Go name that constructors use in their errors. The fields of a topic and of a
// policy are not listed, because [Topic] has the same names.
func (c Config) optionKeys() map[string]string {
	database := c.Store.Type
	if database == "layered" {
		database = c.Store.Layered.Index
	}
	return map[string]string{
		"the consumer group": c.groupField(),
		"Application":        "application",
		"DrainTimeout":       "drain_timeout",
		"PauseAfter":         "pause_after",
		"RetryLater":         "on_store_down: retry",
		"RunUnprotected":     "on_store_down: run",

		"Namespace":         "rocketmq.namespace",
		"BatchSize":         "rocketmq.consume_message_batch_max_size",
		"BatchParallel":     "rocketmq.batch_parallel",
		"ConsumeTimeout":    "rocketmq.consume_timeout",
		"MaxReconsumeTimes": "rocketmq.max_reconsume_times",
		"DelayLevels":       "rocketmq.delay_levels",

		"Parallel":        "kafka.parallel",
		"Window":          "kafka.window",
		"BufferMB":        "kafka.buffer_mb",
		"Retries":         "kafka.retries",
		"RetryTopic":      "kafka.retry_topic",
		"DeadLetterTopic": "kafka.dead_letter_topic",

		"Prefix":            "store.redis.prefix",
		"Compact":           "store.redis.compact",
		"Table":             "store." + database + ".table",
		"Skew":              "store.mysql.skew",
		"NewJavaCompatible": "java_compatible",
		"path":              "store.sqlite.file",
		"Batch":             "store.sweep.batch",
		"Retention":         "store.layered.retention",
		"keys":              "store.layered.filter_keys",
	}
}

var (
	// optionPath splits a field such as "Options.Topics[1] (orders): Policy.Lease" or "Options.DelayLevels[2]" into the
	// index of its topic, the word Policy, its name, and its index in a list. All but the name are optional.
	optionPath = regexp.MustCompile(`(?s)^(?:Options\.)?(?:Topics\[(\d+)] .*: )?(Policy\.)?([\w ]+)(\[\d+])?$`)

	// goWord matches a Go name, or a duration of whole minutes, in the text of an error.
	goWord = regexp.MustCompile(`\b(Options\.)?[A-Z]\w+|\b[\dh]+m0s`)
)

// reportOption adds an error about a Go option to r, if a key sets that option.
func (c Config) reportOption(e *settings.FieldError, r *report) {
	key := c.keyOfOption(e.Field)
	if key == "" {
		return
	}
	text := goWord.ReplaceAllStringFunc(e.Text, func(word string) string {
		if d, err := time.ParseDuration(word); err == nil {
			return short(d)
		}
		name := strings.TrimPrefix(word, "Options.")
		return cmp.Or(topicKey(name), c.optionKeys()[name], word)
	})
	r.wrong(key, shown(e.Value), "%s", text)
}

// keyOfOption returns the key that has set the field of a [settings.FieldError], or "" if there is none. For the policy
// of a topic that is the topic's own key, such as topics[0].lease, or else defaults.lease.
func (c Config) keyOfOption(field string) string {
	parts := optionPath.FindStringSubmatch(field)
	if parts == nil {
		return ""
	}
	topic, err := strconv.Atoi(parts[1])
	inTopic := err == nil && topic < len(c.Topics)
	inPolicy := parts[2] != ""
	name := parts[3]
	switch {
	case inTopic && (!inPolicy || c.Topics[topic].has(name)):
		return fmt.Sprintf("topics[%d].%s", topic, topicKey(name))
	case inPolicy:
		return "defaults." + topicKey(name)
	}
	return c.optionKeys()[name] + parts[4]
}

// topicKey returns the key of a field of [Topic], such as max_attempts for MaxAttempts, or "" for another name.
func topicKey(field string) string {
	f, _ := reflect.TypeFor[Topic]().FieldByName(field)
	key, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
	return key
}

// has reports whether the policy sets the field with the given Go name.
func (p Policy) has(field string) bool {
	value := reflect.ValueOf(p).FieldByName(field)
	return value.IsValid() && !value.IsZero()
}
