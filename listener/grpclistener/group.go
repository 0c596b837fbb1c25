package grpclistener

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// maxDelays bounds the list of delays of a group that allows very many retries. The last delay is repeated.
const maxDelays = 64

var errOrderedGroup = errors.New("the consumer group is ordered, but this listener does not preserve order: " +
	"use listener.NewDedupOrderlyListener, or a group without consumeMessageOrderly")

// groupSettings are the settings of a consumer group on the broker.
type groupSettings struct {
	// deliveries is how many times the proxy delivers a message. After that it silently dead-letters it.
	deliveries int
	delays     []time.Duration // before each retry; the last one is repeated
}

// readGroupSettings reads the proxy's response to a registration. It rejects a group that the listener cannot serve.
func readGroupSettings(response *pb.Settings) (groupSettings, error) {
	if response.GetSubscription().GetFifo() {
		return groupSettings{}, errOrderedGroup
	}
	policy := response.GetBackoffPolicy()
	g := groupSettings{deliveries: int(policy.GetMaxAttempts())}
	if g.deliveries < 1 {
		return g, fmt.Errorf("the consumer group allows %d deliveries, so every message would be dead-lettered: "+
			"set its retryMaxTimes to a number from 0 to %d", g.deliveries, math.MaxInt32-1)
	}
	for retry := range min(g.deliveries-1, maxDelays) {
		delay := max(delayBefore(retry, policy), consumer.RedeliveryDelay)
		g.delays = append(g.delays, min(delay, maxInvisible))
	}
	return g, nil
}

// delayBefore returns the delay before a retry. Retries count from 0.
func delayBefore(retry int, policy *pb.RetryPolicy) time.Duration {
	if list := policy.GetCustomizedBackoff().GetNext(); len(list) > 0 {
		return list[min(retry, len(list)-1)].AsDuration()
	}
	backoff := policy.GetExponentialBackoff()
	delay := float64(backoff.GetInitial().AsDuration()) * math.Pow(float64(backoff.GetMultiplier()), float64(retry))
	return time.Duration(min(delay, float64(backoff.GetMax().AsDuration())))
}

// fitPolicy fills in the defaults of p. BusyWait is 1 s, so that a duplicate waits for the running message and is
// then skipped.
func (g groupSettings) fitPolicy(p dedup.Policy) dedup.Policy {
	p.BusyWait = cmp.Or(p.BusyWait, time.Second)
	if p.MaxAttempts == 0 || p.Mode == dedup.Shadow { // In shadow mode only the group's limit applies.
		p.MaxAttempts = g.deliveries
	}
	return p.WithDefaults()
}

// maxRetryAfter returns the cap for dedup.RetryAfter.
func (g groupSettings) maxRetryAfter(o consumer.Options) time.Duration {
	candidates := append(settings.RocketMQDelayLevels(), g.delays...)
	return o.MaxRetryAfter(candidates, []time.Duration{0}, func(p dedup.Policy, raised []time.Duration) bool {
		return len(checkRetentions(p, raised[0])) == 0
	})
}

// validate reports each retention that can expire while the broker hides a message.
func (g groupSettings) validate(o consumer.Options, invisible time.Duration) error {
	longest := slices.Max(append([]time.Duration{invisible}, g.delays...))
	var errs []error
	for where, p := range o.Policies {
		for _, err := range checkRetentions(p.WithDefaults(), longest) {
			errs = append(errs, err.In(where+"."))
		}
	}
	return errors.Join(errs...)
}

// checkRetentions returns an error for each retention of p that can expire while a message is hidden for that long.
func checkRetentions(p dedup.Policy, hidden time.Duration) []*settings.FieldError {
	errs := consumer.CheckAttemptRetention(p, hidden)
	if least := hidden + p.Lease; p.Retention < least {
		errs = append(errs, settings.Invalid("Retention", p.Retention, "must be at least %v, because the group's retry "+
			"policy and Options.Invisible can delay a duplicate by %v", least, hidden))
	}
	return errs
}
