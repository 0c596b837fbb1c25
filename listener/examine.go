package listener

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/admin"
)

// Examine checks that the topics of Options.Topics and the retry topic exist, and that the members of the
// group have different client ids and equal subscriptions. It changes nothing.
func (b *Broker) Examine(ctx context.Context) (all []admin.Finding) {
	master := ""
	exists := func(check, topic string, queues int, level admin.Level, why string) {
		route, err := b.servers.route(ctx, topic)
		switch {
		case missing(err) || err == nil && len(route.Brokers) == 0:
			all = append(all, admin.Found(check, "%s does not exist", topic).If(true, level, why, fmt.Sprintf(
				"mqadmin updateTopic -n %s -c CLUSTER -t %s -r %d -w %[3]d", b.servers.nameServers[0], topic, queues)))
		case err != nil:
			all = append(all, admin.Found(check, "%s: %v", topic, err).
				If(true, admin.Problem, "consumers cannot find their brokers", "check rocketmq.name_servers"))
		default:
			all, master = append(all, admin.Found(check, "%s exists", topic)), cmp.Or(master, route.Brokers[0].Master())
		}
	}
	for _, t := range b.listener.options.Topics {
		exists("topic", b.named(t.Name), 8, admin.Problem, "consumers cannot start")
	}
	exists("retry topic", retryPrefix+b.named(b.listener.group), 1, admin.Warning, "the first retry takes 40 seconds")
	if master == "" {
		return all
	}
	return append(all, b.members(ctx, master)...)
}

func (b *Broker) members(ctx context.Context, master string) []admin.Finding {
	group := b.named(b.listener.group)
	var list struct{ ConnectionSet []struct{ ClientID string } }
	body, err := b.servers.Call(ctx, master, getConnections, map[string]string{"consumerGroup": group})
	if _, refused := errors.AsType[*remoting.CodeError](err); err != nil && !refused {
		return []admin.Finding{admin.Found("broker", "%s does not answer: %v", master, err).
			If(true, admin.Problem, "consumers get none of its messages", "check its process and the network")}
	}
	if err == nil {
		err = json.Unmarshal(body, &list)
	}
	if err != nil && !answered(err, remoting.NotOnline) {
		return []admin.Finding{admin.Unchecked("group", err)}
	}
	ids := map[string]bool{}
	for _, c := range list.ConnectionSet {
		ids[c.ClientID] = true
	}
	names := admin.Found("group", "%s has %d members with %d client ids", group, len(list.ConnectionSet), len(ids)).
		If(len(ids) == 0, admin.Warning, "messages pile up", "start a consumer").
		If(len(ids) < len(list.ConnectionSet), admin.Problem, "members with one id read the same queues, and nobody "+
			"reads the rest", "remove rocketmq.instance_name, or give each consumer its own")
	subscriptions := map[string][]string{}
	for id := range ids {
		if subscriptions[id], err = b.subscriptions(ctx, master, group, id); err != nil {
			return []admin.Finding{names, admin.Unchecked("subscriptions", err)}
		}
	}
	return []admin.Finding{names, admin.Subscriptions(subscriptions, admin.Problem,
		"the broker filters by one of them, so messages are dropped or never read")}
}

// subscriptions has the broker ask a member for its topics and tags.
func (b *Broker) subscriptions(ctx context.Context, master, group, id string) (all []string, _ error) {
	body, err := b.servers.Call(ctx, master, getRunningInfo,
		map[string]string{"consumerGroup": group, "clientId": id, "jstackEnable": "false"})
	if err != nil {
		return nil, err
	}
	if len(body) == 0 { // the Go client cannot encode its statistics while they have one sample
		return nil, fmt.Errorf("%s gave no answer, as consumers in Go do soon after their first message", id)
	}
	// The answer as a whole is no JSON: it has objects as names.
	_, rest, _ := strings.Cut(string(body), `"subscriptionSet":`)
	var set []struct{ Topic, SubString string }
	if err := json.NewDecoder(strings.NewReader(rest)).Decode(&set); err != nil {
		return nil, fmt.Errorf("answer of %s: %w", id, err)
	}
	for _, s := range set {
		tags := strings.Split(strings.ReplaceAll(cmp.Or(s.SubString, "*"), " ", ""), "||")
		if slices.Sort(tags); !strings.HasPrefix(s.Topic, retryPrefix) {
			all = append(all, s.Topic+":"+strings.Join(tags, "||"))
		}
	}
	return all, nil
}
