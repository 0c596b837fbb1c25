package config

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Config is a complete configuration. Read it with [Load] or [FromViper], or start from [Default] and call
// [Config.Validate]. Do not unmarshal it yourself, because that can silently drop each topic's policy. Secrets are
// redacted when it is printed, encoded or logged.
type Config struct {
	Application  string        `yaml:"application"`   // first part of every key
	RocketMQ     RocketMQ      `yaml:"rocketmq"`      // the consumer
	Kafka        Kafka         `yaml:"kafka"`         // the consumer, instead of RocketMQ
	Store        Store         `yaml:"store"`         // where records are stored
	Defaults     Policy        `yaml:"defaults"`      // for all topics that do not set their own
	Topics       []Topic       `yaml:"topics"`        // to subscribe to
	DrainTimeout time.Duration `yaml:"drain_timeout"` // how long shutdown waits for running handlers
	PauseAfter   int           `yaml:"pause_after"`   // failed keys in a row that pause a topic; 0: off
	Log          Log           `yaml:"log"`

	file         string          // the file that the settings came from, or ""
	set          map[string]bool // see IsSet
	loadWarnings Problems        // warnings about the file or the environment, found by Load
	redisURL     *urlChange      // what a URL has changed in Store.Redis, or nil
}

// RocketMQ configures a RocketMQ consumer.
type RocketMQ struct {
	NameServers   []string `yaml:"name_servers"`
	Group         string   `yaml:"group"`
	Namespace     string   `yaml:"namespace"`
	InstanceName  string   `yaml:"instance_name"` // empty: a unique one
	AccessKey     string   `yaml:"access_key"`
	SecretKey     Secret   `yaml:"secret_key"`
	SecretKeyFile string   `yaml:"secret_key_file"`
	TLS           bool     `yaml:"tls"` // encrypts; the client does not verify the server

	// Orderly preserves message order within each queue; see listener.DedupOrderlyListener. If it is set in a
	// configuration file, BatchParallel defaults to 1 and MaxReconsumeTimes to math.MaxInt32. In code, set both yourself.
	Orderly bool `yaml:"orderly"`

	ConsumeFrom                string        `yaml:"consume_from"` // first or last, for a new group
	ConsumeMessageBatchMaxSize int           `yaml:"consume_message_batch_max_size"`
	ConsumeGoroutines          int           `yaml:"consume_goroutines"` // concurrent batches per topic
	BatchParallel              int           `yaml:"batch_parallel"`     // concurrent messages per batch
	ConsumeTimeout             time.Duration `yaml:"consume_timeout"`
	MaxReconsumeTimes          int           `yaml:"max_reconsume_times"`

	DelayLevels []time.Duration `yaml:"delay_levels"` // the broker's messageDelayLevel
}

// Store configures where records are stored.
type Store struct {
	Type        string   `yaml:"type"`          // redis, mysql, postgres, sqlite, layered or memory
	NoErrorText bool     `yaml:"no_error_text"` // do not save error text, which may contain customer data
	Layered     Layered  `yaml:"layered"`       // a cache in front of a database
	Redis       Redis    `yaml:"redis"`
	MySQL       MySQL    `yaml:"mysql"`
	Postgres    Postgres `yaml:"postgres"`
	SQLite      SQLite   `yaml:"sqlite"`
	Sweep       Sweep    `yaml:"sweep"` // deletes expired records in an SQL database
}

// Redis configures the connection to a Redis server, a cluster, or a master managed by Sentinel.
type Redis struct {
	Addrs         []string      `yaml:"addrs"` // host:port of each server; for a URL, see Config.SetRedisAddrs
	Username      string        `yaml:"username"`
	Password      Secret        `yaml:"password"`
	PasswordFile  string        `yaml:"password_file"`
	DB            int           `yaml:"db"`
	Cluster       bool          `yaml:"cluster"`
	Sentinel      Sentinel      `yaml:"sentinel"`
	TLS           TLS           `yaml:"tls"`
	PoolSize      int           `yaml:"pool_size"` // 0: the client's default
	DialTimeout   time.Duration `yaml:"dial_timeout"`
	ReadTimeout   time.Duration `yaml:"read_timeout"`
	Prefix        string        `yaml:"prefix"`         // prefix of every record name; empty with JavaCompatible
	AllowEviction bool          `yaml:"allow_eviction"` // accept a server that may drop records
	NoInfo        bool          `yaml:"no_info"`        // never send INFO, for proxies that reject it
	Compact       int           `yaml:"compact"`        // expected done keys, for compact records; 0: off

	JavaCompatible bool `yaml:"java_compatible"` // share records with the Java library

	secretFiles `yaml:"-"`
}

// Sentinel configures master discovery through Redis Sentinel. Set MasterName to enable it.
type Sentinel struct {
	MasterName   string `yaml:"master_name"`
	Username     string `yaml:"username"`
	Password     Secret `yaml:"password"`
	PasswordFile string `yaml:"password_file"`
}

// Policy controls how messages are handled. Fields that a topic does not set come from [Config].Defaults, and then from
// the defaults of package dedup.
type Policy struct {
	Lease            time.Duration `yaml:"lease"`
	MaxConsumeTime   time.Duration `yaml:"max_consume_time"`
	Retention        time.Duration `yaml:"retention"`
	AttemptRetention time.Duration `yaml:"attempt_retention"`
	MaxAttempts      int           `yaml:"max_attempts"`  // 0: no limit; in a topic, -1 disables the inherited limit
	Mode             string        `yaml:"mode"`          // enforce or shadow
	OnStoreDown      string        `yaml:"on_store_down"` // wait, retry or run
	OnConflict       string        `yaml:"on_conflict"`   // dead_letter or skip
	StoreWait        time.Duration `yaml:"store_wait"`
	BusyWait         time.Duration `yaml:"busy_wait"` // 0: off; in a topic, -1 disables the inherited wait
}

// off in a topic's MaxAttempts or BusyWait disables that feature. Zero would inherit the value from "defaults".
const off = -1

// Topic configures a subscription to one topic.
type Topic struct {
	Name string `yaml:"name"`
	Tags string `yaml:"tags"` // "A || B"; empty: all
	Key  string `yaml:"key"`  // see key.Parse; custom: a Go function in open.Options; empty: default

	KeyWithoutTag bool   `yaml:"key_without_tag"` // see key.Topic
	MissingKey    string `yaml:"missing_key"`     // see key.Missing; empty: the message is retried

	SameKeyAs   []string `yaml:"same_key_as,omitempty"` // see key.Topic
	Fingerprint string   `yaml:"fingerprint,omitempty"` // a key expression, or custom; empty: none

	Policy `yaml:",inline"`
}

// Log configures logging.
type Log struct {
	Level  string `yaml:"level"`  // debug, info, warn or error
	Format string `yaml:"format"` // text or json
}

// Default returns a configuration with all defaults filled in. You still need to set the name servers (or brokers, for
// Kafka), the group, the application, the topics, and either the Redis address or another store's type and address.
func Default() Config {
	return Config{
		RocketMQ: RocketMQ{
			ConsumeFrom:                "last",
			ConsumeMessageBatchMaxSize: settings.RocketMQBatchSize,
			ConsumeGoroutines:          20,
			BatchParallel:              settings.RocketMQBatchParallel,
			ConsumeTimeout:             settings.RocketMQConsumeTimeout,
			MaxReconsumeTimes:          settings.RocketMQMaxReconsumeTimes,
			DelayLevels:                settings.RocketMQDelayLevels(),
		},
		Kafka: Kafka{
			ConsumeFrom: "first", Order: "key", SessionTimeout: 45 * time.Second,
			Parallel: settings.KafkaParallel, Window: settings.KafkaWindow, BufferMB: settings.KafkaBufferMB,
			Retries: settings.KafkaRetries(),
		},
		Store: Store{
			Type:    "redis",
			Layered: Layered{Index: "mysql", Recent: "redis", Retention: settings.CacheRetention, Filter: "none"},
			Redis: Redis{
				DialTimeout: 5 * time.Second,
				ReadTimeout: settings.RedisReadTimeout,
				Prefix:      settings.RedisPrefix,
			},
			MySQL: MySQL{
				MaxOpen:     settings.MySQLMaxOpen,
				MaxLifetime: settings.MySQLMaxLifetime,
				Skew:        settings.MySQLSkew,
			},
			Postgres: Postgres{MaxOpen: 40, MaxLifetime: 30 * time.Minute, Table: settings.Table},
			SQLite:   SQLite{Table: settings.Table},
			Sweep:    Sweep{Enabled: true, Batch: settings.SweepBatch},
		},
		DrainTimeout: settings.DrainTimeout,
		Log:          Log{Level: "info", Format: "text"},
	}
}

// PolicyOf returns the effective policy for t. Fields that t does not set come from c.Defaults, and then from the
// defaults of package dedup.
func (c Config) PolicyOf(t Topic) dedup.Policy {
	p := t.dedup().Over(c.Defaults.dedup())
	if p.MaxAttempts == off {
		p.MaxAttempts = 0
	}
	if p.BusyWait == off {
		p.BusyWait = 0
	}
	return p.WithDefaults()
}

// KeyApplication returns the first part of every key. This is Application, prefixed with the RocketMQ namespace if one
// is set and the records are not shared with Java.
func (c Config) KeyApplication() string {
	if c.RocketMQ.Namespace == "" || c.Store.SharesWithJava() {
		return c.Application
	}
	return c.RocketMQ.Namespace + "%" + c.Application
}

// ShortestLease returns the shortest lease among Defaults and all topics.
func (c Config) ShortestLease() time.Duration {
	lease := c.PolicyOf(Topic{}).Lease
	for _, t := range c.Topics {
		lease = min(lease, c.PolicyOf(t).Lease)
	}
	return lease
}

// KeyOf returns the key expression of t, or "default" if it has none. See [key.Parse], which rejects "custom".
func (c Config) KeyOf(t Topic) string { return cmp.Or(t.Key, "default") }

// ParseFingerprint parses t's fingerprint expression with [key.Parse]. It returns nil if t has none, and an error for
// "custom", because only your program has that function.
func (t Topic) ParseFingerprint() (*key.Extractor, error) {
	if t.Fingerprint == "" {
		return nil, nil
	}
	return key.Parse(t.Fingerprint, key.MessageID()) // The listeners reject both message_id and default.
}

var modes = []dedup.Mode{dedup.Enforce, dedup.Shadow}

var storeDownActions = []dedup.StoreDownAction{dedup.WaitForStore, dedup.RetryLater, dedup.RunUnprotected}

var conflictActions = []dedup.ConflictAction{dedup.DeadLetterConflict, dedup.SkipConflict}

func (p Policy) dedup() dedup.Policy {
	return dedup.Policy{
		Lease: p.Lease, MaxConsumeTime: p.MaxConsumeTime, Retention: p.Retention, AttemptRetention: p.AttemptRetention,
		MaxAttempts: p.MaxAttempts, StoreWait: p.StoreWait, BusyWait: p.BusyWait, Mode: choiceNamed(modes, p.Mode),
		OnStoreDown: choiceNamed(storeDownActions, p.OnStoreDown), OnConflict: choiceNamed(conflictActions, p.OnConflict),
	}
}

// choiceNamed returns the choice with the given name, or zero if there is none.
func choiceNamed[T fmt.Stringer](choices []T, name string) (zero T) {
	for _, choice := range choices {
		if choice.String() == name {
			return choice
		}
	}
	return zero
}

// fromDedup converts a policy of package dedup to its form in a configuration file.
func fromDedup(p dedup.Policy) Policy {
	return Policy{
		p.Lease, p.MaxConsumeTime, p.Retention, p.AttemptRetention, p.MaxAttempts,
		p.Mode.String(), p.OnStoreDown.String(), p.OnConflict.String(), p.StoreWait, p.BusyWait,
	}
}

// String returns the configuration as YAML, with defaults filled in and secrets redacted.
func (c Config) String() string {
	topics := slices.Clone(c.Topics)
	for i, t := range topics {
		topics[i].Policy = fromDedup(c.PolicyOf(t))
	}
	c.Topics = topics
	c.Defaults = fromDedup(c.PolicyOf(Topic{}))
	text, err := yaml.Marshal(c)
	if err != nil {
		return "config: " + err.Error()
	}
	return string(text)
}
