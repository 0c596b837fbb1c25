package grpclistener

import (
	"math"
	"slices"
	"testing"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
)

func listed(deliveries int32, delays ...time.Duration) *pb.RetryPolicy {
	list := new(pb.CustomizedBackoff)
	for _, delay := range delays {
		list.Next = append(list.Next, durationpb.New(delay))
	}
	return &pb.RetryPolicy{MaxAttempts: deliveries, Strategy: &pb.RetryPolicy_CustomizedBackoff{CustomizedBackoff: list}}
}

func exponential(deliveries int32, first, longest time.Duration, factor float32) *pb.RetryPolicy {
	return &pb.RetryPolicy{MaxAttempts: deliveries, Strategy: &pb.RetryPolicy_ExponentialBackoff{
		ExponentialBackoff: &pb.ExponentialBackoff{
			Initial: durationpb.New(first), Max: durationpb.New(longest), Multiplier: factor,
		},
	}}
}

func TestTheDelaysOfAGroup(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		policy *pb.RetryPolicy
		want   []time.Duration
	}{
		"no retries":             {listed(1, s), nil},
		"a long list":            {listed(3, s, 5*s, 10*s), []time.Duration{s, 5 * s}},
		"a short list":           {listed(4, s, 5*s), []time.Duration{s, 5 * s, 5 * s}},
		"no list":                {listed(2), []time.Duration{s}},
		"beyond a proxy's range": {listed(3, 0, 24*time.Hour), []time.Duration{s, 12 * time.Hour}},
		"exponential":            {exponential(5, 2*s, 20*s, 3), []time.Duration{2 * s, 6 * s, 18 * s, 20 * s}},
		"very many retries": {
			exponential(math.MaxInt32, time.Hour, time.Hour, 1e9), slices.Repeat([]time.Duration{time.Hour}, maxDelays),
		},
	} {
		got, err := readGroupSettings(&pb.Settings{BackoffPolicy: c.policy})
		if err != nil || got.deliveries != int(c.policy.MaxAttempts) || !slices.Equal(got.delays, c.want) {
			t.Errorf("%s: got %v and %v, want the delays %v", name, got, err, c.want)
		}
	}
}

func TestAGroupThatCannotBeServedIsRejected(t *testing.T) {
	ordered := &pb.Settings_Subscription{Subscription: &pb.Subscription{Fifo: new(true)}}
	_, err := readGroupSettings(&pb.Settings{BackoffPolicy: listed(2), PubSub: ordered})
	wantError(t, err, "the consumer group is ordered")
	_, err = readGroupSettings(&pb.Settings{BackoffPolicy: listed(0)})
	wantError(t, err, "retryMaxTimes")
}

func TestTheRetentionsMustOutlastAHiddenMessage(t *testing.T) {
	const enough = time.Hour + time.Minute
	for _, c := range []struct {
		delay, invisible, retention, attemptRetention time.Duration
		want                                          string
	}{
		{time.Hour, time.Hour, enough, enough, ""},
		{time.Hour, time.Minute, enough - 1, enough, "Policy.Retention"},
		{time.Minute, time.Hour, enough - 1, enough, "Policy.Retention"},
		{time.Hour, time.Minute, enough, enough - 1, "Policy.AttemptRetention"},
	} {
		policy := dedup.Policy{Lease: time.Minute, Retention: c.retention, AttemptRetention: c.attemptRetention}
		o := Options{Topics: []key.Topic{{Name: "orders", Policy: policy}}}.shared("billing")
		g := groupSettings{deliveries: 2, delays: []time.Duration{c.delay}}
		wantError(t, g.validate(o, c.invisible), c.want)
		if got := g.maxRetryAfter(o); got+policy.Lease > min(c.retention, c.attemptRetention) || got < 30*time.Minute {
			t.Errorf("%+v: RetryAfter may delay a message by %v, want the longest time that the retentions allow", c, got)
		}
	}
}

func TestMaxAttemptsFollowsTheGroup(t *testing.T) {
	for _, c := range []struct {
		policy dedup.Policy
		want   int
	}{
		{dedup.Policy{}, 17},
		{dedup.Policy{MaxAttempts: 2}, 2},
		{dedup.Policy{MaxAttempts: 2, Mode: dedup.Shadow}, 17},
	} {
		if got := (groupSettings{deliveries: 17}).fitPolicy(c.policy).MaxAttempts; got != c.want {
			t.Errorf("%+v: got %d attempts, want %d", c.policy, got, c.want)
		}
	}
}
