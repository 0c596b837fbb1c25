package config

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Kafka is the section of a Kafka consumer. A configuration has either this or [RocketMQ].
type Kafka struct {
	Brokers         []string        `yaml:"brokers"`
	Group           string          `yaml:"group"`
	TLS             TLS             `yaml:"tls"`
	SASL            SASL            `yaml:"sasl"`
	ConsumeFrom     string          `yaml:"consume_from"` // first or last, for a new group
	Order           string          `yaml:"order"`        // key, partition or none
	Parallel        int             `yaml:"parallel"`     // records at once
	Window          int             `yaml:"window"`       // records of a partition beyond its first unfinished one
	Retries         []time.Duration `yaml:"retries"`      // pauses before them
	RetryTopic      string          `yaml:"retry_topic"`  // empty: GROUP-retry
	DeadLetterTopic string          `yaml:"dead_letter_topic"`
	SessionTimeout  time.Duration   `yaml:"session_timeout"` // after which others get the partitions of a dead consumer
}

// SASL is how to sign in to Kafka. Set Mechanism to use it.
type SASL struct {
	Mechanism    string `yaml:"mechanism"` // plain, scram-sha-256 or scram-sha-512
	Username     string `yaml:"username"`
	Password     Secret `yaml:"password"`
	PasswordFile string `yaml:"password_file"`
}

// UsesKafka reports whether c describes a Kafka consumer.
func (c Config) UsesKafka() bool { return len(c.Kafka.Brokers) > 0 || c.Kafka.Group != "" }

// Group returns the consumer group, of Kafka or RocketMQ.
func (c Config) Group() string {
	if c.UsesKafka() {
		return c.Kafka.Group
	}
	return c.RocketMQ.Group
}

// groupField is the key that Group comes from.
func (c Config) groupField() string {
	if c.UsesKafka() {
		return "kafka.group"
	}
	return "rocketmq.group"
}

// kafkaTopic is what Kafka accepts.
var kafkaTopic = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

func (k Kafka) check(r *report) {
	r.addresses("kafka.brokers", k.Brokers)
	if len(k.Brokers) == 0 {
		r.wrong("kafka.brokers", "", "missing; want host:port of some brokers")
	}
	if k.Group == "" {
		r.wrong("kafka.group", "", "missing; want the consumer group")
	}
	k.TLS.check("kafka.tls", r)
	k.SASL.check(r)
	if k.SASL.Mechanism == "plain" && !k.TLS.Enabled {
		r.warn("kafka.sasl.mechanism", "plain without kafka.tls.enabled sends the password in clear text")
	}
	r.oneOf("kafka.consume_from", k.ConsumeFrom, "first", "last")
	r.oneOf("kafka.order", k.Order, "key", "partition", "none")
	r.between("kafka.parallel", k.Parallel, 1, 10_000)
	r.between("kafka.window", k.Window, 1, 1_000_000)
	r.positive("kafka.session_timeout", k.SessionTimeout, time.Second)
	if len(k.Retries) > maxLevels {
		r.wrong("kafka.retries", strconv.Itoa(len(k.Retries)), "want %d at most", maxLevels)
	}
	for name, topic := range map[string]string{"retry_topic": k.RetryTopic, "dead_letter_topic": k.DeadLetterTopic} {
		if topic != "" && !kafkaTopic.MatchString(topic) {
			r.wrong("kafka."+name, shown(topic), "want 1 to 249 letters, digits and . _ -")
		}
	}
}

func (s SASL) check(r *report) {
	const path = "kafka.sasl"
	switch {
	case s == SASL{}:
	case s.Mechanism == "":
		r.wrong(path+".mechanism", "", "missing; want plain, scram-sha-256 or scram-sha-512")
	default:
		r.oneOf(path+".mechanism", s.Mechanism, "plain", "scram-sha-256", "scram-sha-512")
		if s.Username == "" {
			r.wrong(path+".username", "", "missing")
		}
		if s.Password == "" && r.sound(path+".password_file") {
			r.wrong(path+".password", "", "missing; set it, or kafka.sasl.password_file")
		}
	}
}

// checkKafka finds what only RocketMQ has.
func (t Topic) checkKafka(path string, r *report) {
	if t.Name != "" && !kafkaTopic.MatchString(t.Name) {
		r.wrong(path+".name", shown(t.Name), "want 1 to 249 letters, digits and . _ -")
	}
	if t.Tags != "" || t.KeyWithoutTag {
		r.wrong(path+".tags", shown(t.Tags), "Kafka has no tags: leave tags and key_without_tag out")
	}
	if t.Key == "message_id" || strings.Contains(t.Key, "{tag}") || strings.Contains(t.Key, "{message_id}") {
		r.wrong(path+".key", shown(t.Key), "Kafka has no message ids and tags; want a key such as json:order.no")
	}
}

// checkRetries has the record of a key outlast the pauses between its runs.
func (c Config) checkRetries(path string, t Topic, r *report) {
	p := c.PolicyOf(t)
	stay := p.Lease
	for _, pause := range c.Kafka.Retries {
		stay += pause
	}
	if keep := origin(path, "retention", t.Retention); p.Retention <= stay && r.sound(keep) {
		r.wrong(keep, short(p.Retention), "want more than %s, all kafka.retries and lease: finished records behind a "+
			"failing one can come again for that long", short(stay))
	}
	if len(c.Kafka.Retries) == 0 {
		return
	}
	if least := slices.Max(c.Kafka.Retries) + p.Lease; p.AttemptRetention < least {
		r.wrong(origin(path, "attempt_retention", t.AttemptRetention), short(p.AttemptRetention),
			"want %s or more: the longest of kafka.retries and lease", short(least))
	}
}
