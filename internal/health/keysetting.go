package health

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// KeySetting says what the keys of a topic mean. The store has a note for each setting that has written records.
// Records of another setting could make a new order look like a duplicate, so a consumer does not use them.
type KeySetting struct {
	Name   string   `json:"name"`              // such as "json:order.no without tag"; "" for the default key
	SameAs []string `json:"same_as,omitempty"` // other names that mean the same, as the user says

	Policy dedup.Policy `json:"-"` // with its defaults
}

const (
	customKey  = "custom" // names every key function of the user's own
	withoutTag = " without tag"
)

var (
	onePiece   = regexp.MustCompile(`^\{([^{}]+)\}$`)
	keyVersion = regexp.MustCompile(`^v[0-9]+:`)
)

// KeyName returns the Name of a setting. The listener's default key, standard, has none: it names a place on
// the broker, which no business key does.
func KeyName(f, standard key.Func, tagless bool) string {
	if reflect.ValueOf(f).Pointer() == reflect.ValueOf(standard).Pointer() {
		return ""
	}
	expression, _ := f.Expression() // the listener has validated it
	name := onePiece.ReplaceAllString(cmp.Or(expression, customKey), "$1")
	if tagless {
		name += withoutTag
	}
	return name
}

// fits reports whether s may use a store that has records of the setting called other. Keys that begin with
// different versions never meet. A statement that two settings are the same counts no matter which consumer has
// made it, so that old consumers go on during a deploy and start after a rollback.
func (s KeySetting) fits(other string, all []KeySetting) bool {
	same := func(a, b string) bool {
		return slices.ContainsFunc(all, func(k KeySetting) bool { return k.Name == a && slices.Contains(k.SameAs, b) })
	}
	return other == s.Name || keyVersion.FindString(other) != keyVersion.FindString(s.Name) ||
		slices.Contains(s.SameAs, other) || same(s.Name, other) || same(other, s.Name)
}

// afresh returns advice that names a version prefix which none of all uses.
func (s KeySetting) afresh(all []KeySetting) string {
	version := "v2:"
	taken := func(k KeySetting) bool { return strings.HasPrefix(k.Name, version) }
	for n := 3; slices.ContainsFunc(all, taken); n++ {
		version = fmt.Sprintf("v%d:", n)
	}
	template := keyVersion.ReplaceAllString(strings.TrimSuffix(s.Name, withoutTag), "")
	if template == customKey {
		return fmt.Sprintf("let your function put %s before its keys, and then set SameKeyAs", version)
	}
	if !strings.Contains(template, "{") {
		template = "{" + template + "}"
	}
	return fmt.Sprintf("set key: '%s%s' (key.Template in Go)", version, template)
}

// errKeyChanged is wrapped when the store has records of another key setting.
var errKeyChanged = errors.New("the key setting has changed")

const (
	// keyInterval is how often a busy consumer reads and renews the notes. An idle one writes no records.
	keyInterval = 10 * time.Second
	// keyMaxAge is how long a consumer goes on although it cannot renew its note. The notes are in one part of the
	// store, and the other parts may still work.
	keyMaxAge = time.Hour
)

// topicKey compares the setting of one topic with those in the store.
type topicKey struct {
	KeySetting
	topic, board string

	renewed  atomic.Pointer[time.Time] // when the note was last saved without a conflict; nil: never
	tried    atomic.Pointer[time.Time] // when the last renewal in the background began; nil: never
	conflict atomic.Bool

	turn  chan struct{} // guards what follows
	step  int           // the next one of renew
	began time.Time     // of its first step
}

// grace is how much longer than a record the note is kept, to cover records written after its last renewal.
func (k *topicKey) grace() time.Duration {
	return keyMaxAge + k.Policy.MaxConsumeTime + k.Policy.Lease + k.Policy.StoreWait
}

func (k *topicKey) renewedWithin(d time.Duration) bool {
	at := k.renewed.Load()
	return at != nil && time.Since(*at) < d
}

// compare returns an error if the notes name a setting that does not fit.
func (k *topicKey) compare(ctx context.Context, from store.Monitor) error {
	notes, err := from.GetMetadata(ctx, []string{k.board})
	if err != nil {
		return err
	}
	all, others := make([]KeySetting, len(notes)), []string(nil)
	for i, n := range notes {
		_ = json.Unmarshal([]byte(n.Text), &all[i]) // a damaged note conflicts with every setting without a version
	}
	for _, s := range all {
		if !k.fits(s.Name, all) {
			others = append(others, s.Name)
		}
	}
	if len(others) == 0 {
		return nil
	}
	slices.Sort(others)
	list := "'" + strings.Join(slices.Compact(others), "', '") + "'"
	return fmt.Errorf("topic %s: %w: it is '%s', and the store has records of %s, which could make new messages look "+
		"like duplicates. Choose one: to start afresh, %s; if the old and the new keys name the same work, set "+
		"same_key_as: [%s] (Topic.SameKeyAs in Go). See docs/keys.md",
		k.topic, errKeyChanged, k.Name, list, k.afresh(all), list)
}

// post saves the note for records that last for keep. Its name depends on keep, so that a consumer with a
// shorter retention does not shorten the note of older records.
func (k *topicKey) post(ctx context.Context, to store.Monitor, keep time.Duration) error {
	text, _ := json.Marshal(k.KeySetting) // texts never fail
	keep = min(keep+k.grace(), store.MaxDuration)
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", text, keep))
	return to.PutMetadata(ctx, []store.Metadata{{Group: k.board, Name: fmt.Sprintf("%x", sum[:16]), Text: string(text), Retention: keep}})
}
