package rmqadmin

import (
	"context"
	"hash/crc32"
	"math"
	"slices"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/grpcmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// GRPCListener is implemented by *grpclistener.Listener. The interface avoids a dependency on that module.
type GRPCListener interface{ described }

// described keeps the method of GRPCListener out of the API.
type described = grpcmsg.Listener

// NewGRPCBroker is like [NewBroker], but for a *grpclistener.Listener. It still uses the remoting protocol. A proxy's
// remoting port can be used instead of name servers, but replays are then rejected. gRPC groups cannot be audited.
func NewGRPCBroker(l GRPCListener, nameServers []string, o Options) inspect.Broker {
	group := grpcmsg.GroupOf(l)
	settings := rmq.Settings{Group: group.Name, Topics: group.Topics} // The proxy leaves the namespace out of all names.
	servers := rmq.NewGroupClient(o.client(nameServers), settings)
	servers.OverGRPC = true
	return &groupBroker{grpc: group, settings: settings, servers: servers}
}

// grpcDeliveryOf returns the key and the policy that the gRPC listener gives a message. It decompresses m in place.
func (b *groupBroker) grpcDeliveryOf(m *primitive.MessageExt) (dedup.Delivery, error) {
	// The client has decompressed the body if it could, and has left the flag set.
	asStored := func() bool { return int32(crc32.ChecksumIEEE(m.Body)&math.MaxInt32) == m.BodyCRC }
	stored := &grpcmsg.Stored{
		Topic: rmq.OriginalTopic(m, ""), ID: m.MsgId, Properties: m.GetProperties(), Body: m.Body,
		Compressed: m.SysFlag&primitive.FlagCompressed != 0 && asStored(), BornTime: time.UnixMilli(m.BornTimestamp),
	}
	d, err := b.grpc.DeliveryOf(stored)
	m.Body = stored.Body
	return d, err
}

// isInQueue reports whether a message from the index still has its offset. After its topic was deleted and created
// again, a replay of that offset would deliver another message.
func isInQueue(ctx context.Context, reader rmq.GroupClient, set rmq.QueueSet, m *primitive.MessageExt) bool {
	body, _, _ := reader.Read(ctx, set, m.Queue.QueueId, m.QueueOffset, 1) // The search of the queues reports an error.
	found, _ := rmq.DecodeFirst(body)                                      // It also reports a damaged message.
	return found != nil && found.CommitLogOffset == m.CommitLogOffset
}

// checkGRPCGroup is CheckGroup for a group that consumes over gRPC.
func (b *groupBroker) checkGRPCGroup(ctx context.Context, topic string) error {
	if err := b.checkHeartbeats(ctx, topic); err != nil {
		return err
	}
	sets, _ := b.servers.QueueSets(ctx, topic) // After an error there is no reason to reject the replay.
	return b.checkRedeliver(ctx, sets)
}

// checkHeartbeats returns an error if the store says that no running consumer of the group reads a topic. Brokers do
// not know the members of a group that consumes over gRPC.
func (b *groupBroker) checkHeartbeats(ctx context.Context, topic string) error {
	name := status.GroupName{Namespace: b.grpc.Namespace, Name: b.grpc.Name}
	groups, _ := status.ReadGroups(ctx, b.grpc.Store, name) // Callers notice a store that is down.
	reads := func(v status.Version) bool { return len(v.Processes) > 0 && v.Topic(topic) != nil }
	for _, g := range groups {
		if len(g.Unsaved) == 0 && !slices.ContainsFunc(g.Versions, reads) {
			return contract.GroupError{Reason: contract.NoHeartbeat, Group: g.Name, Topic: topic}
		}
	}
	return nil
}

// checkRedeliver returns the error from the first broker in sets that rejects a replay.
func (b *groupBroker) checkRedeliver(ctx context.Context, sets []rmq.QueueSet) error {
	for _, s := range sets {
		if err := b.servers.CheckRedeliver(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// examineGRPCGroup replaces the checks of the retry topic and the members. It takes the queues that the group can read.
func (b *groupBroker) examineGRPCGroup(ctx context.Context, working []rmq.QueueSet) []diag.Finding {
	all := []diag.Finding{diag.Found("group", "%s consumes over gRPC, so its proxies, its members' subscriptions and "+
		"brokers no longer listed by the name servers were not checked", b.servers.Group).
		If(true, diag.Note, "any problems there appear only in the consumers' logs",
			"check those logs if messages are delayed")}
	if err := b.checkRedeliver(ctx, working); err != nil {
		all = append(all, diag.Found("replay", "%v", err).
			If(true, diag.Warning, "dead letters cannot be replayed", "follow the advice above"))
	}
	queues, _ := b.Queues(ctx, inspect.RetryTopic) // The lag reports an error.
	var stranded int64
	for _, q := range queues {
		stranded += max(q.End-max(q.Committed, q.Oldest), 0)
	}
	if stranded > 0 {
		all = append(all, diag.Found("retry topic", "pending retries left by the remoting listener: %d", stranded).
			If(true, diag.Problem, "gRPC consumers will never receive them",
				"run a consumer with the remoting listener until these retries are processed"))
	}
	return all
}
