package config

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Kafka configures a Kafka consumer. A configuration contains either this section or [RocketMQ].
type Kafka struct {
	Brokers         []string        `yaml:"brokers"`
	Group           string          `yaml:"group"`
	TLS             TLS             `yaml:"tls"`
	SASL            SASL            `yaml:"sasl"`
	ConsumeFrom     string          `yaml:"consume_from"` // first or last, for a new group
	Order           string          `yaml:"order"`        // key, partition or none
	Parallel        int             `yaml:"parallel"`     // records processed concurrently
	Window          int             `yaml:"window"`       // how far to read past a partition's first unfinished record
	BufferMB        int             `yaml:"buffer_mb"`    // memory for the unfinished records of all partitions
	Retries         []time.Duration `yaml:"retries"`      // the delay before each retry
	RetryTopic      string          `yaml:"retry_topic"`  // empty: GROUP-retry
	DeadLetterTopic string          `yaml:"dead_letter_topic"`
	SessionTimeout  time.Duration   `yaml:"session_timeout"` // how long a dead consumer keeps its partitions
	InstanceID      string          `yaml:"instance_id"`     // for static membership; empty: none
}

// SASL configures Kafka authentication. Set Mechanism to enable it.
type SASL struct {
	Mechanism    string `yaml:"mechanism"` // plain, scram-sha-256 or scram-sha-512
	Username     string `yaml:"username"`
	Password     Secret `yaml:"password"`
	PasswordFile string `yaml:"password_file"`

	secretFiles `yaml:"-"` //nolint:unused // Package configfile uses it through its promoted method.
}

// UsesKafka reports whether c describes a Kafka consumer.
func (c Config) UsesKafka() bool { return len(c.Kafka.Brokers) > 0 || c.Kafka.Group != "" }

// Group returns the Kafka or RocketMQ consumer group.
func (c Config) Group() string {
	if c.UsesKafka() {
		return c.Kafka.Group
	}
	return c.RocketMQ.Group
}

// groupField returns the configuration key of the consumer group: kafka.group or rocketmq.group.
func (c Config) groupField() string {
	if c.UsesKafka() {
		return "kafka.group"
	}
	return "rocketmq.group"
}

func (k Kafka) check(r *report) {
	r.addresses("kafka.brokers", k.Brokers)
	if len(k.Brokers) == 0 {
		r.wrong("kafka.brokers", "", "required; set it to the host:port of one or more brokers")
	}
	if k.Group == "" {
		r.wrong("kafka.group", "", "required; set it to the consumer group")
	}
	k.TLS.check("kafka.tls", r)
	k.SASL.check(r)
	if k.SASL.Mechanism == "plain" && !k.TLS.Enabled {
		r.warn("kafka.sasl.mechanism", "plain without kafka.tls.enabled sends the password in clear text")
	}
	r.oneOf("kafka.consume_from", k.ConsumeFrom, "first", "last")
	r.oneOf("kafka.order", k.Order, "key", "key_only", "partition", "none")
	r.notZero("kafka.parallel", k.Parallel)
	r.notZero("kafka.window", k.Window)
	r.notZero("kafka.buffer_mb", k.BufferMB)
	r.atLeast("kafka.session_timeout", k.SessionTimeout, time.Second)
	if k.InstanceID != "" && !settings.KafkaTopic.MatchString(k.InstanceID) { // Kafka names instances like topics.
		r.wrong("kafka.instance_id", shown(k.InstanceID), "must be %s", settings.KafkaTopicForm)
	}
}

func (s SASL) check(r *report) {
	const path = "kafka.sasl"
	switch {
	case s == SASL{}:
	case s.Mechanism == "":
		r.wrong(path+".mechanism", "", "required; must be plain, scram-sha-256 or scram-sha-512")
	default:
		r.oneOf(path+".mechanism", s.Mechanism, "plain", "scram-sha-256", "scram-sha-512")
		if s.Username == "" {
			r.wrong(path+".username", "", "required")
		}
		if s.Password == "" && r.valid(path+".password_file") {
			r.wrong(path+".password", "", "required unless kafka.sasl.password_file is set")
		}
	}
}

// checkKafka reports topic settings that Kafka does not support, such as tags.
func (t Topic) checkKafka(path string, r *report) {
	if t.Tags != "" {
		r.wrong(path+".tags", shown(t.Tags), "Kafka does not support tags: remove this setting")
	}
	if keyexpr.Reads(t.Key, "message_id") || keyexpr.Reads(t.Key, "tag") {
		r.wrong(path+".key", shown(t.Key), "Kafka has no message IDs or tags; use a key such as json:order.no")
	}
}
