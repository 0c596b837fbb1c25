package open

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Options are settings that a file cannot hold. The zero value works.
type Options struct {
	Verifiers map[string]dedup.Verifier // by topic
	Guard     dedup.Options             // observer, logger and timeouts of the engine

	// Decompress is optional; see [listener.Options].
	Decompress func(codec string, body []byte) ([]byte, error)
}

// Listener returns the listener for the push consumer of the same configuration; see
// [PushConsumer]. It does not contact s.
func Listener(c config.Config, s store.Store, o Options) (*listener.DedupConcurrentListener, error) {
	if err := forRocketMQ(c); err != nil {
		return nil, err
	}
	options, err := listenerOptions(c, o)
	if err != nil {
		return nil, err
	}
	return listener.NewDedupConcurrentListener(c.RocketMQ.Group, s, options)
}

// How long one call, and a claim with its repeats, may take with a store whose
// server waits for a row that somebody keeps locked, up to two seconds, before it
// says so: the key is busy then. A guard with less time would take that for an
// outage.
const (
	lockedCallTimeout  = 3 * time.Second
	lockedClaimTimeout = 6 * time.Second
)

// Guard returns o with the settings of c for what is zero. It is for other listeners than
// that of RocketMQ.
func Guard(c config.Config, o dedup.Options) dedup.Options {
	if c.Store.Uses("mysql") {
		o.CallTimeout = cmp.Or(o.CallTimeout, lockedCallTimeout)
		o.ClaimTimeout = cmp.Or(o.ClaimTimeout, lockedClaimTimeout)
	}
	o.Linger = delay(o.Linger, c.Linger)
	o.MaxPendingWrites = cmp.Or(o.MaxPendingWrites, c.MaxPendingWrites)
	return o
}

func listenerOptions(c config.Config, o Options) (listener.Options, error) {
	m := c.RocketMQ
	options := listener.Options{
		Application:       c.Application,
		Namespace:         m.Namespace,
		MaxReconsumeTimes: int32(m.MaxReconsumeTimes),
		ConsumeTimeout:    m.ConsumeTimeout,
		BatchSize:         m.ConsumeMessageBatchMaxSize,
		DelayLevels:       m.DelayLevels,
		Parallel:          m.Parallel,
		Policy:            c.PolicyOf(config.Topic{}),
		Decompress:        o.Decompress,
		Guard:             Guard(c, o.Guard),
	}
	// A topic's policy is complete, and its 0 lifts the limit: nothing may be
	// put in its place.
	options.Policy.MaxAttempts = 0
	rules, err := Rules(c, listener.DefaultKey(), o.Verifiers)
	for _, r := range rules {
		options.Topics = append(options.Topics, listener.Topic{
			Name: r.Topic.Name, Key: r.Key, KeyWithoutTag: r.Topic.KeyWithoutTag, MissingKey: r.Missing, Policy: r.Policy,
			SameKeyAs: r.Topic.SameKeyAs,
		})
	}
	return options, err
}

// Rule is what a topic of a configuration means in code.
type Rule struct {
	Topic   config.Topic
	Key     key.Func
	Missing key.Missing
	Policy  dedup.Policy // complete
}

// Rules returns a rule for each topic of c. standard is the key function of topics without one.
// It is for other listeners than that of RocketMQ.
func Rules(c config.Config, standard key.Func, verifiers map[string]dedup.Verifier) (rules []Rule, err error) {
	var errs []error
	known := map[string]bool{}
	for _, t := range c.Topics {
		f, errKey := key.Parse(c.KeyOf(t), standard)
		missing, errMissing := key.ParseMissing(t.MissingKey)
		errs = append(errs, errKey, errMissing)
		policy := c.PolicyOf(t)
		policy.Verifier = verifiers[t.Name]
		rules = append(rules, Rule{t, f, missing, policy})
		known[t.Name] = true
	}
	for topic := range verifiers {
		if !known[topic] {
			errs = append(errs, fmt.Errorf("open: Options.Verifiers: topic %q is not in the configuration", topic))
		}
	}
	return rules, errors.Join(errs...)
}

// delay is own, unless that is zero; a configured 0 means none.
func delay(own, configured time.Duration) time.Duration {
	if configured == 0 {
		configured = -1
	}
	return cmp.Or(own, configured)
}
