package listener

import (
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// conflict is a field of a policy that does not fit the other settings.
type conflict struct {
	*settings.FieldError
	fatal bool // messages are lost or run twice once one fails or a consumer crashes
}

// conflicts lists the fields of a policy that do not fit the consumer's retry and timeout settings. canSend is false
// for a consumer that a framework has created: the listener then cannot publish retries itself, so more rules apply.
func (o Options) conflicts(p dedup.Policy, canSend bool) (found []conflict) {
	o = o.withDefaults()
	p = p.WithDefaults()
	if len(o.DelayLevels) == 0 || slices.Min(o.DelayLevels) <= 0 || o.MaxReconsumeTimes < 1 || p.Validate() != nil {
		return nil // validation reports these errors
	}
	checkAttemptRetention := func(longestPause time.Duration) {
		for _, err := range core.CheckAttemptRetention(p, longestPause) {
			found = append(found, conflict{err, true})
		}
	}
	if o.orderly { // An orderly consumer uses neither the broker's retries nor the client's consume timeout.
		checkAttemptRetention(maxPause)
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
		"after a crash of its consumer a message is retried for %v at most, then it goes to the dead-letter queue "+
			"without a run: shorten Lease or raise MaxReconsumeTimes", crashWait)
	if !canSend && p.Lease < crashWait {
		add(p.Lease >= lastWait, false, "Lease", p.Lease,
			"if a consumer crashes at the last retry, its message waits only %v and goes to the dead-letter queue "+
				"without another run: shorten Lease or raise ConsumeTimeout", lastWait)
		add(p.MaxConsumeTime+p.Lease > budget, false, "MaxConsumeTime", p.MaxConsumeTime,
			"all retries take %v; if a message runs longer, its duplicate goes to the dead-letter queue: "+
				"shorten MaxConsumeTime or raise MaxReconsumeTimes", budget)
	}
	if o.BatchSize > 1 { // the broker redelivers a whole batch for as long as one of its messages fails
		stay := addTimes(addTimes(budget, latest, 1), p.MaxConsumeTime, o.MaxReconsumeTimes)
		add(p.Retention <= stay, true, "Retention", p.Retention,
			"while another message of its batch fails, a finished one comes again for up to %v, and runs again "+
				"when its record has expired: raise Retention above that, or set BatchSize to 1", stay)
		latest = addTimes(latest, p.MaxConsumeTime, 1)
	} else {
		add(p.Retention <= latest, true, "Retention", p.Retention,
			"a retry can come after %v, when the record of its finished key has expired, and run again: "+
				"raise Retention above that", latest)
	}
	checkAttemptRetention(latest)
	endsInTime := p.MaxConsumeTime < o.ConsumeTimeout
	add(!endsInTime, false, "MaxConsumeTime", p.MaxConsumeTime,
		"after ConsumeTimeout, %v, the client sends back a message that is still running: "+
			"shorten MaxConsumeTime or raise ConsumeTimeout", o.ConsumeTimeout)
	add(endsInTime && p.MaxConsumeTime+p.BusyWait >= o.ConsumeTimeout, false, "BusyWait", p.BusyWait,
		"with MaxConsumeTime, %v, that is more than ConsumeTimeout, %v; the client then sends back a "+
			"message that is still running: shorten BusyWait or raise ConsumeTimeout", p.MaxConsumeTime, o.ConsumeTimeout)
	cannotWait := p.OnStoreDown == dedup.WaitForStore && o.fitPolicy(p).OnStoreDown != dedup.WaitForStore
	add(endsInTime && cannotWait, false, "StoreWait", p.StoreWait,
		"messages do not wait while the store is down: ConsumeTimeout, %v, leaves no time beside MaxConsumeTime, "+
			"Lease and BusyWait: raise it, shorten MaxConsumeTime, or set RetryLater if you want this", o.ConsumeTimeout)
	return found
}

// retains reports whether the Retention of a policy would be long enough if the broker had the given delay levels.
func (o Options) retains(p dedup.Policy, delays []time.Duration) bool {
	o.DelayLevels = delays
	return !slices.ContainsFunc(o.conflicts(p, true), func(c conflict) bool { return c.Field == "Retention" })
}

// warnOfPlainConsumer logs the warnings that apply only to a consumer that a framework has created.
func (l *DedupConcurrentListener) warnOfPlainConsumer() {
	logged := l.options.warnings(true)
	for _, w := range l.options.warnings(false) {
		if !slices.ContainsFunc(logged, func(other *settings.FieldError) bool { return *other == *w }) {
			l.core.Log.Warn("dedup: "+w.Error()+
				", or make the consumer with the listener's NewPushConsumer", "consumerGroup", l.group)
		}
	}
}

// warnings returns the policy fields that fit the consumer's settings badly, but not fatally.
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
		"broker 5.3.3 all messages of a batch have the same ID, so one runs and the others are skipped")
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

// longestRetryDelay returns the longest time for which one retry can be delayed, whether the handler has failed or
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
