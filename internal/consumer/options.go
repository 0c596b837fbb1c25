package consumer

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

// maxPauseAfter bounds the memory for the keys that have failed in a row.
const maxPauseAfter = 10_000

// Options are the settings common to all listeners. listener.Options documents the fields.
type Options struct {
	Group       string
	Application string
	Namespace   string

	Key           *key.Extractor
	Fingerprint   *key.Extractor
	KeyWithoutTag bool
	MissingKey    key.Missing
	Policy        dedup.Policy
	Topics        []key.Topic
	Logger        *slog.Logger

	PauseAfter   int
	DrainTimeout time.Duration
	NoSweep      bool
	Sweep        sweep.Options

	Guard dedup.Options

	withJava bool // the store shares its records with the Java library; set by withDefaults
}

// Validate reports all invalid options together. Each error is prefixed with the listener's package name.
func (o Options) Validate(listener string, s store.Store) error {
	var errs []error
	reject := func(when bool, format string, args ...any) {
		if when {
			errs = append(errs, fmt.Errorf(listener+": "+format, args...))
		}
	}
	reject(o.Group == "", "the consumer group must not be empty")
	errStore := contract.Validate(s)
	reject(errStore != nil, "%w", errStore)
	withJava := contract.TraitsOf(s).SharesWithJava
	drain := cmp.Or(o.DrainTimeout, settings.DrainTimeout)
	reject(drain < time.Millisecond || drain > store.MaxDuration, "%w",
		settings.Invalid("Options.DrainTimeout", drain, "must be between 1ms and %v", store.MaxDuration))
	reject(o.PauseAfter < 0 || o.PauseAfter > maxPauseAfter, "%w",
		settings.Invalid("Options.PauseAfter", o.PauseAfter, "must be between 0 (off) and %d", maxPauseAfter))
	reject(o.Logger != nil && o.Guard.Logger != nil && o.Logger != o.Guard.Logger,
		"Options.Logger and Options.Guard.Logger differ: set only Options.Logger")
	validateTopic := func(where string, t key.Topic) {
		_, err := t.Key.Expression()
		reject(err != nil, "%sKey: %w", where, err)
		reject(t.MissingKey > key.MissingDeadLetter,
			"%sMissingKey is %v, but must be key.MissingRetry, key.MissingDeadLetter or key.MissingRun", where, t.MissingKey)
		reject(t.KeyWithoutTag && withJava, "%w", settings.Invalid(where+"KeyWithoutTag", nil, "must not be set: Java "+
			"consumers include the tag in their keys and would not recognize these records"))
		err = checkFingerprint(t.Fingerprint, withJava)
		reject(err != nil, "%w", settings.Invalid(where+"Fingerprint", nil, "%v", err))
		err = t.Policy.Validate()
		reject(err != nil, "%sPolicy: %w", where, err)
	}
	validateTopic("Options.", o.inherit(key.Topic{}))
	if o.Policy.Validate() != nil {
		o.Policy = dedup.Policy{} // Its mistakes are not reported again for every topic.
	}
	seen := map[string]bool{}
	for i, t := range o.Topics {
		reject(t.Name == "", "Options.Topics[%d].Name is empty", i)
		where := settings.TopicPath(i, t.Name)
		reject(seen[t.Name], "%w", settings.Invalid(where+"Name", t.Name, "duplicate topic"))
		seen[t.Name] = true
		t.Policy = t.Policy.Over(o.Policy)
		validateTopic(where, t)
	}
	return errors.Join(errs...)
}

// inherit returns t with each zero field taken from the listener's options.
func (o Options) inherit(t key.Topic) key.Topic {
	t.Key = cmp.Or(t.Key, o.Key)
	t.Fingerprint = cmp.Or(t.Fingerprint, o.Fingerprint)
	t.KeyWithoutTag = t.KeyWithoutTag || o.KeyWithoutTag
	t.MissingKey = cmp.Or(t.MissingKey, o.MissingKey)
	t.Policy = t.Policy.Over(o.Policy)
	return t
}

// checkFingerprint returns an error if a topic cannot have this fingerprint function, which may be nil. withJava says
// that the store shares its records with the Java library.
func checkFingerprint(f *key.Extractor, withJava bool) error {
	expression, err := f.Expression()
	switch {
	case f != nil && withJava:
		return errors.New("must not be set: records shared with the Java library cannot store a fingerprint")
	case keyexpr.Reads(expression, "message_id"):
		return errors.New("a resent message has a different ID: use a field such as json:order.amount")
	}
	return err
}

// Policies yields the default policy and each topic's policy, along with its field name for error messages.
func (o Options) Policies(yield func(field string, p dedup.Policy) bool) {
	if !yield("Options.Policy", o.Policy) {
		return
	}
	for i, t := range o.Topics {
		if !yield(settings.TopicPath(i, t.Name)+"Policy", t.Policy.Over(o.Policy)) {
			return
		}
	}
}

// warnings returns the settings that work but are probably mistakes.
func (o Options) warnings(s store.Store) (warnings []*settings.FieldError) {
	if o.Application != "" && o.Application != o.Group && !s.Traits().SharesWithJava {
		warnings = append(warnings, settings.Invalid("Options.Application", o.Application, "consumer groups with the same "+
			"Application and store skip each other's messages; set Application only if the groups should share the work"))
	}
	if topic := o.TopicWithoutKey(); topic != "" {
		warnings = append(warnings, settings.Invalid(topic, nil,
			"Key is not set, so only redeliveries are skipped, not messages that the producer resends; "+
				"set Key (to DefaultKey() if this is intended)"))
	}
	return warnings
}

// LogWarnings logs questionable settings. The "option" attribute holds the warning itself, so that dedupctl can show it
// under its configuration key.
func LogWarnings(log *slog.Logger, group string, warnings []*settings.FieldError) {
	for _, w := range warnings {
		log.Warn("dedup: "+w.Error(), "consumerGroup", group, "option", w)
	}
}

// TopicWithoutKey describes the first topic that has no key function, or returns "" if there is none.
func (o Options) TopicWithoutKey() string {
	if o.Key != nil {
		return ""
	}
	for _, t := range o.Topics {
		if t.Key == nil {
			return "topic " + t.Name
		}
	}
	if len(o.Topics) == 0 {
		return "all topics"
	}
	return ""
}

func (o Options) withDefaults(s store.Store, defaultKey *key.Extractor) Options {
	o.Application = cmp.Or(o.Application, o.Group)
	o.withJava = s.Traits().SharesWithJava
	if o.Namespace != "" && !o.withJava { // The Java library's keys have no namespace.
		o.Application = o.Namespace + "%" + o.Application
	}
	o.Key = cmp.Or(o.Key, defaultKey)
	o.DrainTimeout = cmp.Or(o.DrainTimeout, settings.DrainTimeout)
	o.Guard = FitGuard(o.Guard, s)
	return o
}

// FitGuard adapts a guard's options to a store. A database waits for a locked row before it reports that the key is
// busy. With a shorter timeout the guard would mistake that wait for an outage.
func FitGuard(o dedup.Options, s store.Store) dedup.Options {
	if wait := s.Traits().LockTimeout; wait > 0 {
		o.CallTimeout = cmp.Or(o.CallTimeout, wait+time.Second)
	}
	return o
}
