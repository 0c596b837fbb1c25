// Package options translates a configuration into the options that the listeners of all brokers share.
package options

import (
	"errors"
	"fmt"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

// Functions holds the user's Go functions, by topic.
type Functions struct {
	Keys, Fingerprints map[string]*key.Extractor
	Verifiers          map[string]dedup.Verifier
}

// Shared returns the broker-independent options for c. Topics without a key setting use defaultKey. Fields that are set
// in guard take precedence over the configuration.
func Shared(c config.Config, defaultKey *key.Extractor, own Functions, guard dedup.Options) (consumer.Options, error) {
	guard.NoErrorText = guard.NoErrorText || c.Store.NoErrorText
	o := consumer.Options{
		Application: c.Application, Policy: c.PolicyOf(config.Topic{}), Guard: guard,
		PauseAfter: c.PauseAfter, DrainTimeout: c.DrainTimeout, NoSweep: !c.Store.Sweep.Enabled,
		Sweep: sweep.Options{Batch: c.Store.Sweep.Batch},
	}
	// Each topic gets a complete policy, in which 0 turns these two off. The default policy must not fill them in.
	o.Policy.MaxAttempts = 0
	o.Policy.BusyWait = 0
	errs := []error{
		checkTopics(c, "Keys", own.Keys), checkTopics(c, "Fingerprints", own.Fingerprints),
		checkTopics(c, "Verifiers", own.Verifiers),
	}
	for _, t := range c.Topics {
		f, errKey := key.Parse(c.KeyOf(t), defaultKey)
		if function, given := own.Keys[t.Name]; given || t.Key == keyexpr.Custom {
			f = function
			errKey = inOption("Keys", t.Name, checkFunction(function, "key", t.Key))
		}
		missing, errMissing := key.ParseMissing(t.MissingKey)
		fingerprint, errFingerprint := t.ParseFingerprint()
		if function, given := own.Fingerprints[t.Name]; given || t.Fingerprint == keyexpr.Custom {
			fingerprint = function
			errFingerprint = inOption("Fingerprints", t.Name, checkFunction(function, "fingerprint", t.Fingerprint))
		}
		errs = append(errs, errKey, errMissing, errFingerprint)
		policy := c.PolicyOf(t)
		policy.Verifier = own.Verifiers[t.Name]
		o.Topics = append(o.Topics, key.Topic{
			Name: t.Name, Key: f, MissingKey: missing, Policy: policy, KeyWithoutTag: t.KeyWithoutTag, SameKeyAs: t.SameKeyAs,
			Fingerprint: fingerprint,
		})
	}
	return o, errors.Join(errs...)
}

// checkFunction returns an error unless a topic's setting has the value custom, and f is the user's own function.
func checkFunction(f *key.Extractor, setting, value string) error {
	expression, err := f.Expression()
	_, errParse := key.Parse(expression, nil) // No file can hold a function, or a path with braces.
	switch {
	case value != keyexpr.Custom:
		return fmt.Errorf("remove this entry, or write %s: custom for this topic in the configuration", setting)
	case f == nil:
		return fmt.Errorf("the function for %s: custom is missing; pass one from key.Func", setting)
	case keyexpr.IsDefault(f):
		return errors.New("this is a default key, which differs for a resent message; pass a function from key.Func")
	case errParse == nil:
		return fmt.Errorf("this is a built-in extractor; remove it, and write %s: %q in the configuration",
			setting, expression)
	}
	return err
}

// inOption adds the name of a map's entry to err, which may be nil.
func inOption(field, topic string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("open: Options.%s[%q]: %w", field, topic, err)
}

// checkTopics returns an error for each topic of an option that is not in the configuration.
func checkTopics[F any](c config.Config, field string, byTopic map[string]F) error {
	var errs []error
	for topic := range byTopic {
		if !slices.ContainsFunc(c.Topics, func(t config.Topic) bool { return t.Name == topic }) {
			errs = append(errs, fmt.Errorf("open: Options.%s: topic %q is not in the configuration; correct its name, "+
				"or add it to topics", field, topic))
		}
	}
	return errors.Join(errs...)
}
