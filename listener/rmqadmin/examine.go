package rmqadmin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// Examine checks that the group can read the topics in Options.Topics and its retry topic on every broker, that
// its offsets are in range, and that its members have distinct client IDs and identical subscriptions. It changes
// nothing, except that a broker with automatic group creation will create the group.
func (b *groupBroker) Examine(ctx context.Context) (all []diag.Finding) {
	var working []rmq.QueueSet
	for _, topic := range b.settings.Topics {
		findings, sets := b.examineTopic(ctx, b.named(topic))
		all = append(all, findings...)
		working = append(working, sets...)
	}
	if b.servers.OverGRPC {
		return append(all, b.examineGRPCGroup(ctx, working)...)
	}
	findings, sets := b.examineTopic(ctx, rmq.RetryPrefix+b.servers.Group)
	for _, s := range working { // A group without retry queues may have no retry topic.
		if p := b.servers.CheckRetryQueues(ctx, s); p != nil {
			findings = append(findings, p.Finding)
		}
	}
	for _, f := range findings {
		if !slices.Contains(all, f) {
			all = append(all, f)
		}
	}
	working = append(working, sets...)
	if len(working) == 0 {
		return all
	}
	return append(all, b.members(ctx, working[0])...)
}

// examineTopic checks the route, permissions and offsets of one topic. It also returns the group's readable queues.
func (b *groupBroker) examineTopic(ctx context.Context, topic string) (all []diag.Finding, working []rmq.QueueSet) {
	check := "topic"
	if strings.HasPrefix(topic, rmq.RetryPrefix) {
		check = "retry topic"
	}
	sets, err := b.servers.QueueSets(ctx, topic)
	if rmq.IsTopicMissing(err) && check == "retry topic" {
		return []diag.Finding{diag.Found(check, "%s does not exist", topic).
			If(true, diag.Warning, "failed messages cannot be retried without this topic", "start a consumer")}, nil
	}
	if err == nil {
		all = append(all, diag.Passed(check, "%s exists", topic))
	}
	known, _ := b.servers.LoadHistory(ctx, topic) // another check reports a store that is down
	for _, p := range b.servers.RouteProblems(ctx, topic, known.Masters, sets, err) {
		all = append(all, p.Finding)
	}
	for _, s := range sets {
		if p := b.servers.CheckQueues(ctx, s); p != nil {
			all = append(all, p.Finding)
			continue
		}
		all = append(all, b.examineOffsets(ctx, s)...)
		working = append(working, s)
	}
	if len(known.StoreTimes) > 0 && len(working) == len(sets) && len(sets) > 0 && check == "topic" {
		_, noOffsets, _ := b.servers.LacksOffsets(ctx, sets) // examineOffsets has reported any error
		if noOffsets {
			all = append(all, health.MissingOffsets(b.settings.Group, topic, rmq.ResetCommand))
		}
	}
	return all, working
}

func (b *groupBroker) examineOffsets(ctx context.Context, s rmq.QueueSet) []diag.Finding {
	marker, err := b.servers.Marker(ctx, s)
	var positions []health.Position
	for id := 0; id < s.Read && err == nil; id++ {
		var p health.Position
		p, _, err = b.servers.ExactPosition(ctx, s, id)
		if p.Offset > 0 || marker > rmq.MarkerStarting { // otherwise the group may be new
			positions = append(positions, p)
		}
	}
	if err != nil {
		return []diag.Finding{b.servers.BrokerProblem(s, err).Finding}
	}
	return health.Findings(b.settings.Group, positions)
}

func (b *groupBroker) members(ctx context.Context, s rmq.QueueSet) []diag.Finding {
	group := b.servers.Group
	master := s.Master
	var list struct{ ConnectionSet []struct{ ClientID string } }
	body, err := b.servers.Call(ctx, master, remoting.GetConnections, map[string]string{"consumerGroup": group})
	if err != nil && !rmq.IsRejected(err) {
		return []diag.Finding{b.servers.BrokerProblem(s, err).Finding}
	}
	if err == nil {
		err = json.Unmarshal(body, &list)
	}
	if err != nil && !rmq.HasCode(err, remoting.NotOnline) {
		return []diag.Finding{diag.Unchecked("group", err)}
	}
	ids := map[string]bool{}
	for _, c := range list.ConnectionSet {
		ids[c.ClientID] = true
	}
	found := diag.Found("group", "the member count of %s is %d (client IDs: %d)", group, len(list.ConnectionSet), len(ids))
	names := found.If(len(ids) < len(list.ConnectionSet), diag.Problem,
		"members with the same ID read the same queues, and the other queues are not consumed",
		"remove rocketmq.instance_name, or make it unique for each consumer")
	if len(ids) == 0 {
		names = found.If(true, diag.Note, "new messages will pile up", "start a consumer, unless this is intentional")
	}
	return []diag.Finding{names, b.compareSubscriptions(ctx, master, ids)}
}

// errNoStatistics represents the Go client's empty response when its statistics have only one sample to encode.
var errNoStatistics = errors.New("a Go consumer reports no subscriptions for a few seconds after its first message")

// compareSubscriptions checks that the members with these client IDs subscribe to the same topics and tags.
func (b *groupBroker) compareSubscriptions(ctx context.Context, master string, ids map[string]bool) diag.Finding {
	const check = "subscriptions"
	const why = "if subscriptions differ, the broker applies only one of them, so messages are dropped or never read"
	byMember := map[string][]string{}
	var silent int
	for id := range ids {
		topics, err := b.subscriptions(ctx, master, b.servers.Group, id)
		switch {
		case rmq.HasCode(err, remoting.NotSupported):
			return diag.Found(check, "not compared, because a proxy does not report subscriptions").
				If(true, diag.Note, why, "subscribe all consumers to the same topics and tags")
		case errors.Is(err, errNoStatistics):
			silent++
		case err != nil:
			return diag.Unchecked(check, err)
		default:
			byMember[id] = topics
		}
	}
	f := diag.Subscriptions(byMember, diag.Problem, why)
	if f.Level == diag.Fine && silent > 0 {
		return diag.Found(check, "%d of %d were not compared: %v", silent, len(ids), errNoStatistics).
			If(len(ids) > 1, diag.Note, why, "run doctor again in a minute")
	}
	return f
}

// subscriptions asks one consumer of the group, through the broker, which topics and tags it subscribes to.
func (b *groupBroker) subscriptions(ctx context.Context, master, group, id string) (all []string, _ error) {
	body, err := b.servers.Call(ctx, master, remoting.GetRunningInfo,
		map[string]string{"consumerGroup": group, "clientId": id, "jstackEnable": "false"})
	if err != nil {
		return nil, err
	}
	if len(body) == 0 {
		return nil, errNoStatistics
	}
	// The response as a whole is not valid JSON, because it has objects as keys, so decode only one field.
	_, rest, _ := strings.Cut(string(body), `"subscriptionSet":`)
	var set []struct{ Topic, SubString string }
	if err := json.NewDecoder(strings.NewReader(rest)).Decode(&set); err != nil {
		return nil, fmt.Errorf("response from %s: %w", id, err)
	}
	for _, s := range set {
		tags := rmq.SplitTags(cmp.Or(s.SubString, "*"))
		slices.Sort(tags)
		if !strings.HasPrefix(s.Topic, rmq.RetryPrefix) {
			all = append(all, s.Topic+":"+strings.Join(tags, "||"))
		}
	}
	return all, nil
}
