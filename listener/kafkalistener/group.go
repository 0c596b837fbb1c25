package kafkalistener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/sleep"
)

var _ admin.Broker = (*Broker)(nil)

// subscribeTimeout is how long a member may take to notice a new retry topic and subscribe to it.
const subscribeTimeout = 5 * checkInterval / 2

// CheckGroup returns an error if Kafka says that no member of the group would get a replayed record of topic.
// If no member reads the retry topic yet, it creates the topic and waits up to 25 seconds.
// A dry run does neither.
func (b *Broker) CheckGroup(ctx context.Context, topic string, dryRun bool) error {
	waiting, err := b.checkMembers(ctx, topic)
	if !waiting {
		return err
	}
	if dryRun {
		return nil
	}
	if err := b.createRetryTopic(ctx); err != nil {
		return err
	}
	for end := time.Now().Add(subscribeTimeout); waiting && time.Now().Before(end); {
		if !sleep.For(ctx, requestPause) {
			return ctx.Err()
		}
		waiting, err = b.checkMembers(ctx, topic)
	}
	return err
}

// checkMembers returns an error if no group member reads both the topic and the retry topic. It returns nil if
// Kafka does not answer. waiting is true if the answer may change soon, as during a rebalance.
func (b *Broker) checkMembers(ctx context.Context, topic string) (waiting bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	name, retry := b.listener.group, b.listener.options.RetryTopic
	groups, err := b.admin.DescribeGroups(ctx, name)
	group := groups[name]
	err = cmp.Or(err, groups.Error())
	switch {
	case err != nil && !errors.Is(err, kerr.GroupIDNotFound):
		return false, nil
	case len(group.Members) == 0:
		return false, fmt.Errorf("the group %s has no members with the classic protocol: start a consumer", name)
	case group.State != "Stable": // subscriptions are not shown during a rebalance
		return true, nil
	}
	for _, m := range group.Members {
		if joined, ok := m.Join.AsConsumer(); ok && slices.Contains(joined.Topics, topic) {
			waiting = true
			if slices.Contains(joined.Topics, retry) {
				return false, nil
			}
		}
	}
	if !waiting {
		return false, fmt.Errorf("no member of %s subscribes to %s: start a consumer that does", name, topic)
	}
	return true, fmt.Errorf("no member of %s reads %s: check kafka.retry_topic; if the consumers use another client, "+
		"forget the key and publish the record again", name, retry)
}
