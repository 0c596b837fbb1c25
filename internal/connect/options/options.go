// Package options translates a configuration into the options that the listeners of all brokers share.
package options

import (
	"errors"
	"fmt"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

// Shared returns the broker-independent options for c. Topics without a key setting use defaultKey, and verifiers is
// keyed by topic. Fields that are set in guard take precedence over the configuration.
func Shared(
	c config.Config, defaultKey *key.Extractor, verifiers map[string]dedup.Verifier, guard dedup.Options,
) (consumer.Options, error) {
	guard.NoErrorText = guard.NoErrorText || c.Store.NoErrorText
	o := consumer.Options{
		Application: c.Application, Policy: c.PolicyOf(config.Topic{}), Guard: guard,
		PauseAfter: c.PauseAfter, DrainTimeout: c.DrainTimeout, NoSweep: !c.Store.Sweep.Enabled,
		Sweep: sweep.Options{Batch: c.Store.Sweep.Batch},
	}
	// Each topic gets a complete policy, in which 0 turns these two off. The default policy must not fill them in.
	o.Policy.MaxAttempts = 0
	o.Policy.BusyWait = 0
	var errs []error
	for _, t := range c.Topics {
		f, errKey := key.Parse(c.KeyOf(t), defaultKey)
		missing, errMissing := key.ParseMissing(t.MissingKey)
		fingerprint, errFingerprint := t.ParseFingerprint()
		errs = append(errs, errKey, errMissing, errFingerprint)
		policy := c.PolicyOf(t)
		policy.Verifier = verifiers[t.Name]
		o.Topics = append(o.Topics, key.Topic{
			Name: t.Name, Key: f, MissingKey: missing, Policy: policy, KeyWithoutTag: t.KeyWithoutTag, SameKeyAs: t.SameKeyAs,
			Fingerprint: fingerprint,
		})
	}
	for topic := range verifiers {
		if !slices.ContainsFunc(c.Topics, func(t config.Topic) bool { return t.Name == topic }) {
			errs = append(errs, fmt.Errorf("open: Options.Verifiers: topic %q is not in the configuration", topic))
		}
	}
	return o, errors.Join(errs...)
}
