package listener

import (
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// conflict is a policy field that is incompatible with the other settings.
type conflict struct {
	*settings.FieldError
	fatal bool // messages are lost or run twice once one fails or a consumer crashes
}

// conflicts lists the policy fields that conflict with the consumer's retry and timeout settings. canSend is false
// for a consumer that a framework has created: the listener then cannot publish retries itself, so more rules apply.
func (o Options) conflicts(p dedup.Policy, canSend bool) (found []conflict) {
	o = o.withDefaults()
	p = p.WithDefaults()
	if len(o.DelayLevels) == 0 || slices.Min(o.DelayLevels) <= 0 || o.MaxReconsumeTimes < 1 || p.Validate() != nil {
		return nil // validation reports these errors
	}
	checkAttemptRetention := func(longestDelay time.Duration) {
		for _, err := range core.CheckAttemptRetention(p, longestDelay) {
			found = append(found, conflict{err, true})
		}
	}
	if o.orderly { // An orderly consumer uses neither the broker's retries nor the client's consume timeout.
		checkAttemptRetention(maxDelay)
		return found
	}
	table := levels(o.DelayLevels)
	latest := table.longestRetryDelay(p.Lease, o.MaxReconsumeTimes)
	add := func(when, fatal bool, field string, value time.Duration, format string, args ...any) {
		if when {
			found = append(found, conflict{settings.Invalid(field, value, format, args...), fatal})
		}
	}
	lastWait := o.lastWait(p.Lease)
	crashWait := table.crashWait(o.MaxReconsumeTimes, lastWait)
	budget := table.totalDelay(o.MaxReconsumeTimes)
	add(p.Lease >= crashWait, true, "Lease", p.Lease,
		"a crashed consumer's lease can outlast all retries (%v), so its message would go to the dead-letter queue "+
			"unprocessed: shorten Lease or raise MaxReconsumeTimes", crashWait)
	if !canSend && p.Lease < crashWait {
		add(p.Lease >= lastWait, false, "Lease", p.Lease,
			"a message on its last retry waits only %v for a crashed consumer's lease, then goes to the dead-letter queue "+
				"without another attempt: shorten Lease or raise ConsumeTimeout", lastWait)
		add(p.MaxConsumeTime+p.Lease > budget, false, "MaxConsumeTime", p.MaxConsumeTime,
			"a handler can outlast all retries (%v), so duplicates of its message could go to the dead-letter queue: "+
				"shorten MaxConsumeTime or raise MaxReconsumeTimes", budget)
	}
	if o.BatchSize > 1 { // the broker can redeliver a whole batch for as long as one of its messages fails
		stay := addTimes(addTimes(budget, latest, 1), p.MaxConsumeTime, o.MaxReconsumeTimes)
		add(p.Retention <= stay, true, "Retention", p.Retention,
			"a failing batch can redeliver a completed message for up to %v, which outlasts the message's "+
				"record: raise Retention above that, or set BatchSize to 1", stay)
		latest = addTimes(latest, p.MaxConsumeTime, 1)
	} else {
		add(p.Retention <= latest, true, "Retention", p.Retention,
			"a retry can arrive up to %v later, when the key's record has already expired: "+
				"raise Retention above that", latest)
	}
	checkAttemptRetention(latest)
	endsInTime := p.MaxConsumeTime < o.ConsumeTimeout
	add(!endsInTime, false, "MaxConsumeTime", p.MaxConsumeTime,
		"the client retries any message whose handler is still running after ConsumeTimeout (%v): "+
			"shorten MaxConsumeTime or raise ConsumeTimeout", o.ConsumeTimeout)
	add(endsInTime && p.MaxConsumeTime+p.BusyWait >= o.ConsumeTimeout, false, "BusyWait", p.BusyWait,
		"BusyWait plus MaxConsumeTime (%v) is at least ConsumeTimeout (%v), so the client may retry a "+
			"message too early: shorten BusyWait or raise ConsumeTimeout", p.MaxConsumeTime, o.ConsumeTimeout)
	cannotWait := p.OnStoreDown == dedup.WaitForStore && o.fitPolicy(p).OnStoreDown != dedup.WaitForStore
	add(endsInTime && cannotWait, false, "StoreWait", p.StoreWait,
		"MaxConsumeTime, Lease and BusyWait leave no time to wait for the store within "+
			"ConsumeTimeout (%v): raise ConsumeTimeout, shorten MaxConsumeTime, or set RetryLater", o.ConsumeTimeout)
	return found
}

// retains reports whether a policy's Retention would be long enough if the broker had the given delay levels.
func (o Options) retains(p dedup.Policy, delays []time.Duration) bool {
	o.DelayLevels = delays
	return !slices.ContainsFunc(o.conflicts(p, true), func(c conflict) bool { return c.Field == "Retention" })
}

// warnAboutPlainConsumer logs the warnings that apply only to a consumer that a framework has created.
func (l *DedupConcurrentListener) warnAboutPlainConsumer() {
	logged := l.options.warnings(true)
	for _, w := range l.options.warnings(false) {
		if !slices.ContainsFunc(logged, func(other *settings.FieldError) bool { return *other == *w }) {
			l.core.Log.Warn("dedup: "+w.Error()+
				", or create the consumer with the listener's NewPushConsumer", "consumerGroup", l.group)
		}
	}
}

// warnings returns the policy fields that have a non-fatal conflict with the consumer's settings.
func (o Options) warnings(canSend bool) (warnings []*settings.FieldError) {
	o.eachConflict(canSend, func(c conflict) {
		if !c.fatal {
			warnings = append(warnings, c.FieldError)
		}
	})
	return warnings
}

// keyWarnings returns a warning for each key that is the message ID.
func (o Options) keyWarnings() (warnings []*settings.FieldError) {
	unsafeKey := settings.Invalid("Key", "message_id", "set a business key if a Java producer sends batches: up to "+
		"broker 5.3.3 all messages in a batch share one ID, so only one is processed")
	if isMessageID(o.Key) {
		warnings = append(warnings, unsafeKey.In("Options."))
	}
	for i, t := range o.Topics {
		if isMessageID(t.Key) {
			warnings = append(warnings, unsafeKey.In(settings.TopicPath(i, t.Name)))
		}
	}
	return warnings
}

// eachConflict calls f for each field of the default and topic policies that clashes with the consumer options.
func (o Options) eachConflict(canSend bool, f func(c conflict)) {
	for where, policy := range o.shared("").Policies {
		for _, c := range o.conflicts(policy, canSend) {
			f(conflict{c.In(where + "."), c.fatal})
		}
	}
}

// longestRetryDelay returns the longest possible delay of a single retry, whether the handler failed or
// the key was claimed by another consumer.
func (l levels) longestRetryDelay(lease time.Duration, attempts int32) time.Duration {
	longest := l.covering(lease)
	for n := range min(attempts, int32(len(l))) {
		longest = l.longer(longest, l.brokerDefault(n))
	}
	return addTimes(0, l[longest-1], 1)
}

// crashWait returns how long a message can wait for the claim of a crashed consumer to expire before it becomes a
// dead letter. That is the longest delay for every retry but the last, plus lastWait.
func (l levels) crashWait(attempts int32, lastWait time.Duration) time.Duration {
	return addTimes(lastWait, l[l.covering(store.MaxDuration)-1], attempts-1)
}
