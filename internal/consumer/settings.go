package consumer

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// settingsForTools returns the settings that dedupctl and the web UI read, and the longest retention of the topics.
func (c *Consumer[M]) settingsForTools() (_ status.Settings, retention time.Duration) {
	o := c.Rules.Options
	traits := c.store.Traits()
	application := o.Application
	if o.Namespace != "" && !traits.SharesWithJava {
		application = strings.TrimPrefix(application, o.Namespace+"%")
	}
	s := status.Settings{
		Group: o.Group, Namespace: o.Namespace, Application: o.Application, Broker: c.Rules.broker.Kind,
		Values: storeValues(traits), Topics: map[string]status.Values{},
	}
	maps.Copy(s.Values, formatted(c.Rules.broker.Settings))
	maps.Copy(s.Values, formatted(map[string]any{
		"application": application, "store.no_error_text": o.Guard.NoErrorText,
	}))
	for name, selector := range c.knownTopics() {
		t := key.Topic{}
		if i := slices.IndexFunc(o.Topics, func(t key.Topic) bool { return t.Name == name }); i >= 0 {
			t = o.Topics[i]
		}
		s.Topics[name] = topicValues(o.inherit(t), selector, c.Rules.broker.DefaultKey)
		s.Topics[name][status.PauseLimit] = status.Text(c.Rules.pauseLimit(name))
		retention = max(retention, c.Rules.of(name).Policy.Retention)
	}
	return s, retention
}

// knownTopics returns the subscriptions of the consumer. If they may be incomplete, it adds the topics of the options
// and status.AnyTopic.
func (c *Consumer[M]) knownTopics() map[string]status.Selector {
	topics := map[string]status.Selector{}
	if current := c.selectors.Load(); current != nil {
		maps.Copy(topics, (*current)())
	}
	isUnknown := func(s status.Selector) bool { return s.Unknown }
	if len(topics) > 0 && !slices.ContainsFunc(slices.Collect(maps.Values(topics)), isUnknown) {
		return topics
	}
	topics[status.AnyTopic] = status.Selector{}
	for name := range c.Rules.byTopic {
		if _, subscribed := topics[name]; !subscribed {
			topics[name] = status.Selector{}
		}
	}
	return topics
}

func topicValues(t key.Topic, selector status.Selector, defaultKey *key.Extractor) status.Values {
	p := t.Policy.WithDefaults()
	return formatted(map[string]any{
		"tags": strings.Join(slices.Sorted(slices.Values(selector.Tags)), " || "),
		"key":  expressionOf(t.Key, defaultKey), "key_without_tag": t.KeyWithoutTag, "missing_key": t.MissingKey,
		"fingerprint": expressionOf(t.Fingerprint, defaultKey),
		"lease":       p.Lease, "max_consume_time": p.MaxConsumeTime, "max_attempts": p.MaxAttempts,
		"retention": p.Retention, "attempt_retention": p.AttemptRetention,
		"mode": p.Mode, "on_store_down": p.OnStoreDown, "on_conflict": p.OnConflict,
		"store_wait": p.StoreWait, "busy_wait": p.BusyWait,
	})
}

// expressionOf returns the text from which key.Parse builds f. It returns status.Function if there is no such text, and
// "" for nil.
func expressionOf(f, defaultKey *key.Extractor) string {
	switch {
	case f == nil:
		return ""
	case f == defaultKey:
		return "default"
	}
	expression, _ := f.Expression() // Validate has checked it.
	if _, err := key.Parse(expression, nil); err != nil {
		return status.Function
	}
	return expression
}

// storeValues describes the format of the records, the layers and the shards.
func storeValues(t store.Traits) status.Values {
	l := t.Layout
	values := map[string]any{"store.type": l.Database}
	if t.Cache != (store.Cache{}) {
		recent := "memory"
		if t.Cache.Shared() {
			recent = "redis"
		}
		values = map[string]any{
			"store.type": "layered", "store.layered.index": l.Database, "store.layered.recent": recent,
			"store.layered.retention": t.Cache.Retention,
		}
	}
	if l.Table != "" {
		values["store."+l.Database+".table"] = l.Table
	}
	if l.Database == "mysql" {
		values["store.mysql.java_compatible"] = t.SharesWithJava
		values["store.mysql.shards"] = max(l.Shards, 1)
	}
	if l.Skew != 0 {
		values["store.mysql.skew"] = l.Skew
	}
	if l.Database == "redis" || l.Prefix != "" {
		maps.Copy(values, map[string]any{
			"store.redis.prefix": l.Prefix, "store.redis.java_compatible": t.SharesWithJava, "store.redis.compact": l.Compact,
			"store.redis.no_info": l.NoInfo, "store.redis.allow_eviction": l.AllowEviction,
		})
	}
	return formatted(values)
}

func formatted(values map[string]any) status.Values {
	texts := status.Values{}
	for name, value := range values {
		texts[name] = status.Text(value)
	}
	return texts
}
