package keycheck

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Setting describes how a topic's business keys are built. The store has a metadata entry for each setting
// that has written records. A consumer will not use records written with a different setting, because they could make a
// new order look like a duplicate.
type Setting struct {
	Name   string   `json:"name"`              // such as "json:order.no without tag"; "" for the default key
	SameAs []string `json:"same_as,omitempty"` // the settings that the user has declared equivalent to this one

	Policy dedup.Policy `json:"-"` // the topic's policy, with its defaults filled in
}

const withoutTag = " without tag"

var keyVersion = regexp.MustCompile(`^v[0-9]+:`)

// Name returns the name under which a key function is registered in the store. It returns "" for the default key,
// whose keys are positions on the broker and so cannot collide with business keys.
func Name(f, defaultKey *key.Extractor, tagless bool) string {
	if f == defaultKey {
		return ""
	}
	expression, _ := f.Expression() // the listener has validated it
	name := keyexpr.Bare(cmp.Or(expression, keyexpr.Custom))
	if tagless {
		name += withoutTag
	}
	return name
}

// compatibleWith reports whether this way of building business keys may share a store with the one named other. It
// may if their version prefixes differ, or if any consumer has declared them equivalent, which keeps old consumers
// working during a deploy or after a rollback.
func (s Setting) compatibleWith(other string, all []Setting) bool {
	same := func(a, b string) bool {
		return slices.ContainsFunc(all, func(k Setting) bool { return k.Name == a && slices.Contains(k.SameAs, b) })
	}
	return other == s.Name || keyVersion.FindString(other) != keyVersion.FindString(s.Name) ||
		slices.Contains(s.SameAs, other) || same(s.Name, other) || same(other, s.Name)
}

// groupOf returns the metadata group that has the key settings of a topic.
func groupOf(application, topic string) string {
	return "key setting " + unicode17.Quote(application, topic)
}

// ReadSameAs returns the key expressions that consumers have declared equivalent to a topic's current one. It ignores
// the declarations of settings with a different version prefix.
func ReadSameAs(ctx context.Context, from store.Monitor, application, topic, expression string) ([]string, error) {
	entries, err := from.GetMetadata(ctx, []string{groupOf(application, topic)})
	var older []string
	for _, n := range entries {
		var s Setting
		_ = json.Unmarshal([]byte(n.Text), &s) // A damaged entry declares nothing.
		if keyVersion.FindString(s.Name) != keyVersion.FindString(expression) {
			continue
		}
		for _, name := range s.SameAs {
			older = append(older, strings.TrimSuffix(name, withoutTag))
		}
	}
	return older, err
}

// versionAdvice returns the part of an error message that suggests an unused version prefix for business keys.
func (s Setting) versionAdvice(all []Setting) string {
	version := "v2:"
	taken := func(k Setting) bool { return strings.HasPrefix(k.Name, version) }
	for n := 3; slices.ContainsFunc(all, taken); n++ {
		version = fmt.Sprintf("v%d:", n)
	}
	template := keyVersion.ReplaceAllString(strings.TrimSuffix(s.Name, withoutTag), "")
	if template == keyexpr.Custom {
		return fmt.Sprintf("prefix your function's keys with %s and then set SameKeyAs", version)
	}
	if !keyexpr.IsTemplate(template) {
		template = "{" + template + "}"
	}
	return fmt.Sprintf("set key: '%s%s' (key.Template in Go)", version, template)
}

// errKeyChanged means that the store has records of this topic whose business keys were built in another way.
var errKeyChanged = errors.New("the key setting has changed")

const (
	// keyInterval is how often a consumer that gets messages checks and renews the registration of its key setting.
	keyInterval = 10 * time.Second
	// keyMaxAge is how long a consumer continues while it cannot renew the registration of its key setting. The
	// registration is on one shard of the store, and the other shards may still work.
	keyMaxAge = time.Hour
)

// topicKey tracks a topic's key setting (how its business keys are built): when it was last saved in the store, and
// whether another setting there conflicts with it.
type topicKey struct {
	Setting
	topic, metadataGroup string

	renewed  atomic.Pointer[time.Time] // when the setting was last registered without a conflict; nil: never
	tried    atomic.Pointer[time.Time] // when the last renewal in the background started; nil: never
	conflict atomic.Bool

	lock    chan struct{} // a lock that can be given up on a timeout; it guards the fields below
	step    int           // the index of the step at which the renewal continues
	started time.Time     // when the current renewal wrote the registration
}

// margin returns how much longer than the records' retention the store keeps a topic's key setting, so that it
// outlives records written after it was last saved.
func (k *topicKey) margin() time.Duration {
	return keyMaxAge + k.Policy.MaxConsumeTime + k.Policy.Lease + k.Policy.StoreWait
}

// TombstoneTag is the tag in the key of a Kafka tombstone that runs under the default key.
const TombstoneTag = "dedup.tombstone"

// guards reports whether the setting must be registered before the record of a key is written. That is not needed for
// the default key, nor for a record about a single message, such as a dead letter or a tombstone: none can make another
// order look like a duplicate. So a mistyped setting under which no order has run does not block the corrected one.
func (k *topicKey) guards(key store.Key) bool {
	return k.Name != "" && !key.CountsRuns() && key.Tag != TombstoneTag
}

func (k *topicKey) renewedWithin(d time.Duration) bool {
	at := k.renewed.Load()
	return at != nil && time.Since(*at) < d
}

// compare returns an error if the store says that a consumer builds this topic's keys in an incompatible way.
func (k *topicKey) compare(ctx context.Context, from store.Monitor) error {
	entries, err := from.GetMetadata(ctx, []string{k.metadataGroup})
	if err != nil {
		return err
	}
	return k.compareWith(entries)
}

// compareWith is like compare, for entries that were read already. It ignores those of other topics.
func (k *topicKey) compareWith(entries []store.Metadata) error {
	entries = slices.DeleteFunc(slices.Clone(entries), func(n store.Metadata) bool { return n.Group != k.metadataGroup })
	all := make([]Setting, len(entries))
	others := []string(nil)
	for i, n := range entries {
		// A damaged entry conflicts with every setting that has no version prefix.
		_ = json.Unmarshal([]byte(n.Text), &all[i])
	}
	for _, s := range all {
		if !k.compatibleWith(s.Name, all) {
			others = append(others, s.Name)
		}
	}
	if len(others) == 0 {
		return nil
	}
	slices.Sort(others)
	list := "'" + strings.Join(slices.Compact(others), "', '") + "'"
	return fmt.Errorf("topic %s: %w: it is '%s', but the store has records of %s, so new messages could look "+
		"like duplicates. If the change is a mistake, undo it. If the old and new keys identify the same work, set "+
		"same_key_as: [%s] (Topic.SameKeyAs in Go). Otherwise %s, but then the handler will run again "+
		"if a completed message is redelivered. See docs/keys.md",
		k.topic, errKeyChanged, k.Name, list, list, k.versionAdvice(all))
}

// register saves in the store how this topic's keys are built, for a little longer than retention. The entry's name
// depends on retention, so that a consumer with a shorter one cannot make it expire early.
func (k *topicKey) register(ctx context.Context, to store.Monitor, retention time.Duration) error {
	text, _ := json.Marshal(k.Setting) // Strings can always be encoded.
	retention = min(retention+k.margin(), store.MaxDuration)
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", text, retention))
	return to.PutMetadata(ctx, []store.Metadata{
		{Group: k.metadataGroup, Name: fmt.Sprintf("%x", sum[:16]), Text: string(text), Retention: retention},
	})
}

// RocketMQAlias replaces "property:KEYS" with "keys" in a name returned by [Name], because on RocketMQ both read the
// same field.
func RocketMQAlias(name string) string { return keysProperty.ReplaceAllString(name, "${1}keys$2") }

var keysProperty = regexp.MustCompile(`(^|\{)property:KEYS($|\}| without tag$)`)
