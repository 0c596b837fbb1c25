package rmqadmin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// CheckGroup returns an error if all brokers report that no group member would receive a replayed message from topic.
func (b *groupBroker) CheckGroup(ctx context.Context, topic string, _ bool) (rejection error) {
	if b.servers.OverGRPC {
		return b.checkGRPCGroup(ctx, topic)
	}
	sets, err := b.servers.QueueSets(ctx, rmq.RetryPrefix+b.servers.Group)
	if rmq.IsTopicMissing(err) {
		sets, _ = b.servers.QueueSets(ctx, b.named(topic)) // after an error there is no reason to reject the replay
	}
	for _, s := range sets {
		if s.Master == "" {
			continue
		}
		rejection = b.checkMembers(ctx, s.Master, b.named(topic))
		if rejection == nil {
			break
		}
	}
	return rejection
}

// checkMembers returns an error if one broker says that no group member would receive a retry of the topic. It
// returns nil if the broker gives no usable response.
func (b *groupBroker) checkMembers(ctx context.Context, master, topic string) error {
	group := b.servers.Group
	var members struct {
		ConsumeType       string
		SubscriptionTable map[string]struct{}
	}
	body, err := b.servers.Call(ctx, master, remoting.GetConnections, map[string]string{"consumerGroup": group})
	if rmq.HasCode(err, remoting.NotOnline) {
		return contract.GroupError{Reason: contract.NoMembers, Group: group}
	}
	if err != nil || json.Unmarshal(body, &members) != nil {
		return nil
	}
	if members.ConsumeType == "CONSUME_ACTIVELY" {
		return fmt.Errorf("%w: %w", errors.ErrUnsupported, contract.GroupError{Reason: contract.PullConsumers, Group: group})
	}
	if _, subscribed := members.SubscriptionTable[topic]; !subscribed && len(members.SubscriptionTable) > 0 {
		return contract.GroupError{Reason: contract.NotSubscribed, Group: group, Topic: topic}
	}
	return nil
}

// Members implements [inspect.Broker] using the first broker that responds. Brokers do not know the members of a group
// that consumes over gRPC.
func (b *groupBroker) Members(ctx context.Context) (int, bool) {
	if b.servers.OverGRPC {
		return 0, false
	}
	group := b.servers.Group
	sets, _ := b.servers.QueueSets(ctx, rmq.RetryPrefix+group) // After an error no broker is queried.
	for _, s := range sets {
		var members struct{ ConnectionSet []struct{} }
		body, err := b.servers.Call(ctx, s.Master, remoting.GetConnections, map[string]string{"consumerGroup": group})
		if rmq.HasCode(err, remoting.NotOnline) {
			return 0, true
		}
		if err == nil && json.Unmarshal(body, &members) == nil {
			return len(members.ConnectionSet), true
		}
	}
	return 0, false
}
