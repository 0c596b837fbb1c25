package config

import (
	"cmp"
	"fmt"
	"net"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/resolver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Validate runs the same checks as [Load] on a configuration that was built or modified in code. The error is of type
// [Problems]. Validate does not fill in defaults or connect to any server, and reads only the TLS files.
func (c Config) Validate() error {
	r := newReport(c.source)
	c.check(r)
	return r.err()
}

// Warnings returns settings that work but are probably not what you want. The listeners log additional warnings about
// their own options.
func (c Config) Warnings() []Problem {
	r := newReport(c.source)
	c.check(r)
	found := slices.Clone(c.loadWarnings)
	for _, w := range r.warnings {
		if !slices.Contains(found, w) {
			found = append(found, w)
		}
	}
	return found
}

func (c Config) check(r *report) {
	if c.UsesKafka() {
		c.Kafka.check(r)
	} else {
		c.RocketMQ.check(r)
	}
	if c.UsesKafka() && (len(c.RocketMQ.NameServers) > 0 || c.RocketMQ.Group != "") {
		r.wrong("kafka.brokers", "", "the rocketmq section is also set; a file can configure only one consumer")
	}
	if c.Application == "" && r.valid(c.groupField()) {
		r.wrong("application", "", "required; it is the first part of every key, such as the group name")
	}
	c.Store.check(r)
	c.checkTopics(r)
	r.oneOf("log.level", c.Log.Level, "debug", "info", "warn", "error")
	r.oneOf("log.format", c.Log.Format, "text", "json")
	c.checkCombinations(r)
}

func (m RocketMQ) check(r *report) {
	addresses := slices.Clone(m.NameServers)
	for i, address := range addresses {
		if hostPort := resolver.HostPort(address); isAddress(hostPort) {
			addresses[i] = hostPort
		}
	}
	r.addresses("rocketmq.name_servers", addresses)
	if len(m.NameServers) == 0 {
		r.wrong("rocketmq.name_servers", "", "required; set it to the host:port of every name server")
	}
	m.checkNames(r)
	r.oneOf("rocketmq.consume_from", m.ConsumeFrom, "first", "last")
	r.between("rocketmq.consume_goroutines", m.ConsumeGoroutines, 1, 100_000)
	r.notZero("rocketmq.consume_message_batch_max_size", m.ConsumeMessageBatchMaxSize)
	r.notZero("rocketmq.batch_parallel", m.BatchParallel)
	r.notZero("rocketmq.max_reconsume_times", m.MaxReconsumeTimes)
	if n := m.MaxReconsumeTimes; int(int32(n)) != n {
		r.wrong("rocketmq.max_reconsume_times", shown(n), "must fit in a 32-bit integer")
	}
}

var (
	topicName = regexp.MustCompile(`^[%|a-zA-Z0-9_-]{1,127}$`)
	namespace = regexp.MustCompile(`^[a-zA-Z0-9_-]{1,100}$`)
)

func (m RocketMQ) checkNames(r *report) {
	if m.Group == "" {
		r.wrong("rocketmq.group", "", "required; set it to the consumer group")
	}
	if m.Namespace != "" && !namespace.MatchString(m.Namespace) {
		r.wrong("rocketmq.namespace", shown(m.Namespace), "must be 1 to 100 letters, digits, _ and -")
	}
	switch {
	case m.AccessKey != "" && m.SecretKey == "" && r.valid("rocketmq.secret_key_file"):
		r.wrong("rocketmq.secret_key", "", "required when rocketmq.access_key is set")
	case m.AccessKey == "" && m.SecretKey != "":
		r.wrong("rocketmq.access_key", "", "required when rocketmq.secret_key is set")
	}
}

func (c Config) checkTopics(r *report) {
	c.Defaults.check("defaults", r)
	if len(c.Topics) == 0 {
		r.wrong("topics", "", "required; add at least one topic with a name")
	}
	c.checkPolicy("", Topic{}, r)
	for i, t := range c.Topics {
		path := fmt.Sprintf("topics[%d]", i)
		if !r.valid(path) {
			continue
		}
		if c.UsesKafka() {
			t.checkKafka(path, r)
		} else {
			t.checkRocketMQ(path, r)
		}
		t.check(path, r)
		c.checkPolicy(settings.TopicPath(i, t.Name), t, r)
	}
}

// redisTries is how many times the Redis client sends a command that gets no response.
const redisTries = 4

// checkPolicy has package dedup validate the policy of a topic, and compares its lease with the timeout of the Redis
// client. where is the topic's path in Go, or "" for the defaults.
func (c Config) checkPolicy(where string, t Topic, r *report) {
	p := c.PolicyOf(t)
	for _, e := range settings.FieldErrors(p.Validate()) {
		name := strings.TrimPrefix(e.Field, "Policy.")
		if t.has(name) || c.Defaults.has(name) { // A default is wrong only if it follows another wrong value.
			c.reportOption(e.In(where), r)
		}
	}
	lease := c.keyOfOption(where + "Policy.Lease")
	if !r.valid(lease, c.keyOfOption(where+"Policy.MaxConsumeTime")) {
		return
	}
	if wait := c.Store.Redis.ReadTimeout * redisTries; c.Store.Type == "redis" && wait >= p.Lease/3 {
		r.wrong("store.redis.read_timeout", short(c.Store.Redis.ReadTimeout),
			"%d tries can take %s, but must take less than a third of the lease (%s): shorten this timeout or raise %s",
			redisTries, short(wait), short(p.Lease), lease)
	}
}

func (t Topic) checkRocketMQ(path string, r *report) {
	switch {
	case t.Name == "":
	case !topicName.MatchString(t.Name):
		r.wrong(path+".name", shown(t.Name), "must be 1 to 127 letters, digits and %% | _ -")
	case strings.HasPrefix(t.Name, "%RETRY%"):
		r.wrong(path+".name", shown(t.Name), "remove this topic: the client subscribes to the retry topic automatically")
	}
	if err := settings.CheckTags(t.Tags); err != nil {
		r.wrong(path+".tags", shown(t.Tags), "%v", err)
	} else if !areTags(t.Tags) {
		r.wrong(path+".tags", shown(t.Tags), `must be tags such as "paid" or "paid || refunded", or "*" alone for all`)
	}
}

func (t Topic) check(path string, r *report) {
	if t.Name == "" {
		r.wrong(path+".name", "", "required; set it to the topic name")
	}
	if t.Key != "" && t.Key != keyexpr.Custom {
		if _, err := key.Parse(t.Key, nil); err != nil {
			problem := strings.Replace(keyProblem(err), "default, or", "default, custom, or", 1)
			r.wrong(path+".key", shown(t.Key), "%s", problem)
		}
	}
	if _, err := key.ParseMissing(t.MissingKey); err != nil {
		r.wrong(path+".missing_key", shown(t.MissingKey), "%s", keyProblem(err))
	}
	if _, err := t.ParseFingerprint(); err != nil && t.Fingerprint != keyexpr.Custom {
		problem := keyProblem(err)
		if !keyexpr.IsTemplate(t.Fingerprint) && !slices.ContainsFunc(keyexpr.Fields(t.Fingerprint), keyexpr.IsNamed) {
			// The advice for a key lists forms that a fingerprint cannot have.
			problem = `must be json:PATH, property:NAME, body, custom or a template such as "{json:a}/{json:b}"`
		}
		r.wrong(path+".fingerprint", shown(t.Fingerprint), "%s", problem)
	}
	t.Policy.check(path, r)
}

// areTags reports whether text has no empty tag, no tag with a space, and no * next to other tags. Subscribe accepts
// these, but in a file they are most likely mistakes.
func areTags(text string) bool {
	if text == "" || text == "*" {
		return true
	}
	return !slices.ContainsFunc(strings.Split(text, "||"), func(tag string) bool {
		tag = strings.Trim(tag, " ") // the RocketMQ client trims only spaces
		return tag == "" || tag == "*" || strings.ContainsFunc(tag, unicode.IsSpace)
	})
}

// keyProblem returns the text of a key.Parse error without the quoted expression, which the caller prints itself.
func keyProblem(err error) string {
	_, problem, _ := strings.Cut(err.Error(), `": `)
	return problem
}

// check reports an invalid value of the settings "mode", "on_store_down" and "on_conflict".
func (p Policy) check(path string, r *report) {
	if p.Mode != "" {
		r.oneOf(join(path, "mode"), p.Mode, modes[0].String(), modes[1].String())
	}
	if p.OnStoreDown != "" {
		r.oneOf(join(path, "on_store_down"), p.OnStoreDown,
			storeDownActions[0].String(), storeDownActions[1].String(), storeDownActions[2].String())
	}
	if p.OnConflict != "" {
		r.oneOf(join(path, "on_conflict"), p.OnConflict, conflictActions[0].String(), conflictActions[1].String())
	}
}

// notZero rejects 0 and "" for a key whose Go option would silently treat them as its default.
func (r *report) notZero(field string, value any) {
	if reflect.ValueOf(value).IsZero() {
		r.wrong(field, shown(value), "set a different value, or omit the key to use its default")
	}
}

func (r *report) atLeast(field string, d, least time.Duration) {
	if d < least || d > store.MaxDuration {
		r.wrong(field, short(d), "must be between %s and %s", short(least), short(store.MaxDuration))
	}
}

func (r *report) between(field string, n, low, high int) {
	if n < low || n > high {
		r.wrong(field, strconv.Itoa(n), "must be between %d and %d", low, high)
	}
}

func (r *report) oneOf(field, value string, allowed ...string) {
	if !slices.Contains(allowed, value) {
		last := len(allowed) - 1
		want := strings.Join(allowed[:last], ", ")
		if want != "" {
			want += " or "
		}
		r.wrong(field, shown(value), "must be %s%s", want, allowed[last])
	}
}

// addresses reports the entries that are not host:port. It shows none of them if the list may contain a password,
// because the list may have been split in the middle of that password.
func (r *report) addresses(field string, list []string) {
	isSecret := len(list) > 1 && strings.ContainsAny(strings.Join(list, ""), "@=")
	for i, address := range list {
		if !isAddress(address) {
			at := fmt.Sprintf("%s[%d]", field, i)
			value := shown(address)
			if isSecret {
				value = ""
			}
			r.wrong(at, value, "must be host:port, one per entry")
			r.bad[field] = true
		}
	}
}

func isAddress(text string) bool {
	host, port, err := net.SplitHostPort(text)
	n, notNumber := strconv.Atoi(port)
	return cmp.Or(err, notNumber) == nil && host != "" && n >= 1 && n <= 65535 && !strings.ContainsAny(host, " /@;,=")
}
