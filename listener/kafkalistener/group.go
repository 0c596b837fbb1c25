package kafkalistener

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
)

// subscribeTimeout is how long a member may take to notice a new retry topic and subscribe to it.
const subscribeTimeout = 5 * checkInterval / 2

// CheckGroup returns an error if Kafka says that no member of the group would receive a replayed record of topic.
// If no member reads the retry topic yet, it creates the topic and waits up to 25 seconds.
// A dry run does neither.
func (b *groupBroker) CheckGroup(ctx context.Context, topic string, dryRun bool) error {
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
		if !sleep.For(ctx, requestDelay) {
			return ctx.Err()
		}
		waiting, err = b.checkMembers(ctx, topic)
	}
	return err
}

// checkMembers returns an error if no group member reads both the topic and the retry topic. It returns nil if
// Kafka does not respond. waiting is true if the result may change soon, as during a rebalance.
func (b *groupBroker) checkMembers(ctx context.Context, topic string) (waiting bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	name := b.listener.group
	retry := b.listener.options.RetryTopic
	group, err := b.describeGroup(ctx)
	switch {
	case err != nil:
		return false, nil
	case group.members == 0:
		return false, contract.GroupError{Reason: contract.NoMembers, Group: name}
	case group.state != "Stable": // subscriptions are not shown during a rebalance
		return true, nil
	}
	for _, topics := range group.topics {
		if slices.Contains(topics, topic) {
			waiting = true
			if slices.Contains(topics, retry) {
				return false, nil
			}
		}
	}
	if !waiting {
		return false, contract.GroupError{Reason: contract.NotSubscribed, Group: name, Topic: topic}
	}
	return true, contract.GroupError{Reason: contract.RetryTopicUnread, Group: name, Topic: retry}
}

// Members implements [inspect.Broker].
func (b *groupBroker) Members(ctx context.Context) (int, bool) {
	group, err := b.describeGroup(ctx)
	return group.members, err == nil
}

// groupDescription describes a consumer group with either group protocol.
type groupDescription struct {
	state       string
	members     int
	topics      map[string][]string // the subscriptions that Kafka shows, by member ID
	balancer    string              // "" if the broker assigns the partitions
	permissions []kadm.ACLOperation
}

// describeGroup asks Kafka about the group. A group that does not exist has no members.
func (b *groupBroker) describeGroup(ctx context.Context) (groupDescription, error) {
	groups, err := b.admin.DescribeGroups(ctx, b.listener.group)
	err = cmp.Or(err, groups.Error())
	if errors.Is(err, kerr.GroupIDNotFound) { // Kafka 4 also says this about a group with the new protocol.
		return b.describeServerSideGroup(ctx)
	}
	g := groups[b.listener.group]
	d := groupDescription{
		state: g.State, members: len(g.Members), topics: map[string][]string{},
		balancer: g.Protocol, permissions: g.AuthorizedOperations,
	}
	for _, m := range g.Members {
		if joined, ok := m.Join.AsConsumer(); ok {
			d.topics[m.MemberID] = joined.Topics
		}
	}
	return d, err
}

// describeServerSideGroup describes a group with the protocol of KIP-848, which kgo.ServerSideBalancer selects.
func (b *groupBroker) describeServerSideGroup(ctx context.Context) (groupDescription, error) {
	groups, err := b.admin.DescribeConsumerGroups(ctx, b.listener.group)
	g := groups[b.listener.group]
	err = cmp.Or(err, g.Err)
	if errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, kerr.UnsupportedVersion) {
		return groupDescription{}, nil
	}
	d := groupDescription{
		state: g.State, members: len(g.Members), topics: map[string][]string{}, permissions: g.AuthorizedOperations,
	}
	for _, m := range g.Members {
		d.topics[m.MemberID] = m.SubscribedTopics
	}
	return d, err
}
