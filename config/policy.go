package config

import (
	"reflect"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// checkPolicy validates a topic's effective lease, retention and other policy values by the rules of package dedup
// and the listeners. Each error names the configuration key that set the value.
func (c Config) checkPolicy(path string, t Topic, r *report) {
	p := c.PolicyOf(t)
	for _, e := range settings.FieldErrors(p.Validate()) {
		if t.has(e.Field) || c.Defaults.has(e.Field) { // a default is wrong only if it follows another wrong value
			r.fieldError(t.origin(path, e.Field), e)
		}
	}
	lease := t.origin(path, "Lease")
	if !r.valid(lease, t.origin(path, "MaxConsumeTime")) {
		return
	}
	switch {
	case c.UsesKafka():
		for _, e := range settings.CheckKafkaRetries(c.Kafka.Retries, p.Lease, p.Retention, p.AttemptRetention) {
			r.fieldError(t.origin(path, e.Field), e)
		}
	case c.RocketMQ.Orderly:
		for _, e := range settings.CheckOrderly(p.Retention, p.OnStoreDown.String()) {
			r.fieldError(t.origin(path, e.Field), e)
		}
	default:
		c.checkConflicts(path, t, r)
	}
	if wait := c.Store.Redis.ReadTimeout * redisTries; c.Store.Type == "redis" && wait >= p.Lease/3 {
		r.wrong("store.redis.read_timeout", short(c.Store.Redis.ReadTimeout),
			"%d tries can take %s, want less than a third of the lease, %s: shorten this timeout or raise %s",
			redisTries, short(wait), short(p.Lease), lease)
	}
}

// redisTries is how often the Redis client sends a command that gets no answer.
const redisTries = 4

// checkConflicts reports policy values, such as a topic's lease, that conflict with the RocketMQ consumer settings.
func (c Config) checkConflicts(path string, t Topic, r *report) {
	if !r.valid("rocketmq.consume_message_batch_max_size", "rocketmq.max_reconsume_times", "rocketmq.delay_levels",
		"rocketmq.consume_timeout") {
		return
	}
	consumer := listener.Options{
		MaxReconsumeTimes: int32(c.RocketMQ.MaxReconsumeTimes),
		ConsumeTimeout:    c.RocketMQ.ConsumeTimeout,
		DelayLevels:       c.RocketMQ.DelayLevels,
		BatchSize:         c.RocketMQ.ConsumeMessageBatchMaxSize,
	}
	for _, conflict := range consumer.Conflicts(c.PolicyOf(t)) {
		key := t.origin(path, conflict.Field)
		text := inKeys.Replace(conflict.Text)
		if conflict.Fatal {
			r.wrong(key, short(conflict.Value), "%s", text)
		} else {
			r.warn(key, "%s: %s", short(conflict.Value), text)
		}
	}
}

// has reports whether the policy sets the field with the given Go name.
func (p Policy) has(field string) bool { return !reflect.ValueOf(p).FieldByName(field).IsZero() }

// origin returns the key that a policy field of the topic at path gets its value from: the topic's own key, such as
// topics[0].lease, or defaults.lease.
func (t Topic) origin(path, field string) string {
	if !t.has(field) {
		path = "defaults"
	}
	return join(path, keyOf[Policy](field))
}

// keyOf returns the configuration key of a field of the struct T, such as max_attempts for MaxAttempts.
func keyOf[T any](field string) string {
	f, _ := reflect.TypeFor[T]().FieldByName(field)
	return f.Tag.Get("yaml")
}

// fieldError adds a validation error about a Go option to the report, reworded to name configuration keys.
func (r *report) fieldError(key string, e *settings.FieldError) {
	value := shown(e.Value)
	if d, ok := e.Value.(time.Duration); ok {
		value = short(d)
	}
	r.wrong(key, value, "%s", inKeys.Replace(e.Text))
}

// inKeys rewrites an error text for the configuration file: MaxAttempts becomes max_attempts, 10m0s becomes 10m.
var inKeys = strings.NewReplacer(
	"MaxReconsumeTimes", "rocketmq.max_reconsume_times", "ConsumeTimeout", "rocketmq.consume_timeout",
	"BatchSize", "rocketmq.consume_message_batch_max_size", "Retries", "kafka.retries",
	"MaxAttempts", "max_attempts", "MaxConsumeTime", "max_consume_time", "BusyWait", "busy_wait", "Lease", "lease",
	"Retention", "retention", "RunUnprotected", "this", "RetryLater", "on_store_down: retry",
	"h0m0s", "h", "m0s", "m",
)
