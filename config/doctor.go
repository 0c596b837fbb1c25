package config

import (
	"fmt"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// checkPolicy looks at the policy in effect for topic t: what its values mean
// together, and beside what the consumer is given.
func (c Config) checkPolicy(path string, t Topic, r *report) {
	p, lease := c.PolicyOf(t), origin(path, "lease", t.Lease)
	if !r.sound(lease, origin(path, "max_consume_time", t.MaxConsumeTime)) {
		return
	}
	if p.Lease > p.MaxConsumeTime {
		r.wrong(lease, short(p.Lease), "longer than max_consume_time, %s: shorten lease or raise max_consume_time", short(p.MaxConsumeTime))
		return
	}
	if c.UsesKafka() {
		c.checkRetries(path, t, r)
	} else if r.sound("rocketmq.consume_message_batch_max_size", "rocketmq.max_reconsume_times", "rocketmq.delay_levels",
		"rocketmq.consume_timeout") {
		c.checkConflicts(path, t, r)
	}
	if wait := c.Store.Redis.ReadTimeout * redisTries; c.Store.Type == "redis" && wait >= p.Lease/3 {
		r.wrong("store.redis.read_timeout", short(c.Store.Redis.ReadTimeout),
			"%d tries can take %s, want less than a third of the lease, %s: shorten this timeout or raise %s",
			redisTries, short(wait), short(p.Lease), lease)
	}
}

// redisTries is how often a command that gets no answer is sent.
const redisTries = 4

// origin is the key that a value in effect comes from.
func origin(path, key string, own time.Duration) string {
	if own == 0 {
		return join("defaults", key)
	}
	return join(path, key)
}

// checkConflicts has the listener judge the policy in effect for t.
func (c Config) checkConflicts(path string, t Topic, r *report) {
	consumer := listener.Options{
		MaxReconsumeTimes: int32(c.RocketMQ.MaxReconsumeTimes),
		ConsumeTimeout:    c.RocketMQ.ConsumeTimeout,
		DelayLevels:       c.RocketMQ.DelayLevels,
		BatchSize:         c.RocketMQ.ConsumeMessageBatchMaxSize,
	}
	own := map[string]struct {
		key   string
		value time.Duration
	}{
		"Lease": {"lease", t.Lease}, "MaxConsumeTime": {"max_consume_time", t.MaxConsumeTime}, "Retention": {"retention", t.Retention},
		"AttemptRetention": {"attempt_retention", t.AttemptRetention}, "BusyWait": {"busy_wait", t.BusyWait}, "StoreWait": {"store_wait", t.StoreWait},
	}
	for _, conflict := range consumer.Conflicts(c.PolicyOf(t)) {
		f := own[conflict.Field]
		field, text := origin(path, f.key, f.value), inKeys.Replace(conflict.Text)
		if conflict.Fatal {
			r.wrong(field, short(conflict.Value), "%s", text)
		} else {
			r.warn(field, "%s: %s", short(conflict.Value), text)
		}
	}
}

// inKeys puts the keys of a configuration for the options of a listener, and short
// durations for Go's.
var inKeys = strings.NewReplacer(
	"MaxReconsumeTimes", "rocketmq.max_reconsume_times", "ConsumeTimeout", "rocketmq.consume_timeout",
	"MaxAttempts", "max_attempts", "MaxConsumeTime", "max_consume_time", "BusyWait", "busy_wait", "Lease", "lease",
	"Retention", "retention", "BatchSize", "rocketmq.consume_message_batch_max_size", "RetryLater", "on_store_down: retry",
	"h0m0s", "h", "m0s", "m",
)

// checkKey looks at what a key recognises. Beside the Java original nothing fits by
// default: its own key loses messages, and it does not know ours.
func (c Config) checkKey(field string, t Topic, r *report) {
	const fits = "want the key that the Java consumers use, such as keys; message_id, their default, " +
		"only if no Java producer sends batches"
	switch java := c.Store.SharesWithJava(); {
	case t.Key == "" && java:
		r.wrong(field, "", "missing; %s", fits)
	case t.Key == "default" && java:
		r.wrong(field, shown(t.Key), "the Java consumers lack this key and would run finished messages again; %s", fits)
	case t.Key == "":
		r.warn(field, "not set: an order that the producer sends again runs again; set a key such as json:order.no")
	case t.Key == "message_id":
		r.warn(field, "message_id: set a business key if a Java producer sends batches: up to broker 5.3.3 all messages "+
			"of a batch have the same id, so one runs and the others are skipped")
	}
}

// diagnose warns of what no single value shows.
func (c Config) diagnose(r *report) {
	if c.Application != c.Group() && !c.Store.SharesWithJava() && r.sound("application", c.groupField()) {
		r.warn("application", "%s: consumer groups with the same application and store skip each other's messages; "+
			"leave it out unless they are to share the work", shown(c.Application))
	}
	for i, t := range c.Topics {
		path := fmt.Sprintf("topics[%d]", i)
		c.checkKey(path+".key", t, r)
		if t.KeyWithoutTag && c.Store.SharesWithJava() {
			r.wrong(path+".key_without_tag", "true", "leave it out: the Java consumers have the tag in their keys and would "+
				"run finished messages again")
		}
	}
	if m := c.RocketMQ; m.ConsumeMessageBatchMaxSize > m.PullBatchSize {
		r.warn("rocketmq.consume_message_batch_max_size", "%d: a batch never holds more than rocketmq.pull_batch_size, %d",
			m.ConsumeMessageBatchMaxSize, m.PullBatchSize)
	}
	if c.RocketMQ.TLS {
		r.warn("rocketmq.tls", "the client encrypts the connection but does not verify the server")
	}
	c.Store.diagnose(r)
}
