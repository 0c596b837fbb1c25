package kafkalistener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
)

const (
	noRecords      = "consumers receive no records"
	blocks         = "a failed record can block its partition"
	checkAccess    = "check the Kafka address, the credentials and the user's permissions"
	deletesFailed  = "Kafka deletes a failed record when a later record has the same Kafka key"
	stopCompaction = "set its cleanup.policy to delete"
	createTopic    = "kafka-topics.sh --bootstrap-server BROKER --create --topic "
)

// Examine checks the subscribed topics and those in Options.Topics, the group's retry and dead-letter topics, the
// user's permissions, and the group's members and offsets. It is read-only.
func (b *groupBroker) Examine(ctx context.Context) []diag.Finding {
	l := b.listener
	sources := l.sourceTopics()
	names := append(slices.Clip(sources), l.options.RetryTopic, l.options.DeadLetterTopic)
	found, err := describe(ctx, b.admin, names...)
	if err != nil {
		return []diag.Finding{requestFailed("topic", err)}
	}
	if found.Topics.Has(l.options.RetryTopic) {
		sources = append(sources, l.options.RetryTopic)
	}
	all := append(examineSources(found.Topics, sources), examineLeaders(found.Topics, sources)...)
	sources = slices.DeleteFunc(sources, func(name string) bool { return !found.Topics.Has(name) })
	return slices.Concat(all, b.examineOwnTopics(ctx, found.Topics, sources), b.members(ctx),
		b.offsets(ctx, found, sources))
}

// sourceTopics returns the subscribed topics and those in Options.Topics, sorted.
func (l *Listener) sourceTopics() []string {
	topics := l.consumer.Handlers.Topics()
	for _, t := range l.options.Topics {
		topics = append(topics, t.Name)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// requestFailed turns the error of a Kafka request into a problem report for dedupctl doctor and the log.
func requestFailed(check string, err error) diag.Finding {
	what, fix := diag.Unreachable("Kafka", err)
	if errors.Is(err, kerr.SaslAuthenticationFailed) {
		what = "Kafka rejected the username or password"
		fix = "check the SASL mechanism, username and password"
	}
	return diag.Found(check, "%s: %v", cmp.Or(what, "Kafka rejected the request or closed the connection"), err).
		If(true, diag.Problem, noRecords, cmp.Or(fix, checkAccess))
}

// examineSources checks that the topics exist and that the user may read them.
func examineSources(found kadm.TopicDetails, names []string) (all []diag.Finding) {
	for _, name := range names {
		f := diag.Passed("topic", "the partition count of %s is %d", name, len(found[name].Partitions))
		switch {
		case !found.Has(name):
			f = diag.Found("topic", "%s does not exist", name).If(true, diag.Problem, noRecords, createTopic+name)
		case denies(found[name].AuthorizedOperations, kadm.OpRead):
			f = diag.Found("topic", "the user is not authorized to read %s", name).
				If(true, diag.Problem, noRecords, "grant Read permission on the topic")
		}
		all = append(all, f)
	}
	return all
}

// examineLeaders returns a problem for each of the topics that has partitions without a leader.
func examineLeaders(found kadm.TopicDetails, names []string) (all []diag.Finding) {
	for _, name := range names {
		var offline []int32
		for _, p := range found[name].Partitions.Sorted() {
			if p.Leader < 0 || errors.Is(p.Err, kerr.LeaderNotAvailable) {
				offline = append(offline, p.Partition)
			}
		}
		if len(offline) > 0 {
			all = append(all, diag.Found("topic", "%s has no leader for partitions %v", name, offline).
				If(true, diag.Problem, noRecords+" from them", "start the brokers that have their replicas"))
		}
	}
	return all
}

// denies reports whether an ACL operation is missing from those that Kafka allows. An empty list denies nothing.
func denies(allowed []kadm.ACLOperation, op kadm.ACLOperation) bool {
	return len(allowed) > 0 && !slices.Contains(allowed, op)
}

// headerOverhead is an upper bound for the bytes that the retry and dead-letter headers add to a record.
const headerOverhead = 1024

// examineOwnTopics checks that the retry topic and the dead-letter topic exist, are writable, are not compacted,
// and accept the largest record of the subscribed topics.
func (b *groupBroker) examineOwnTopics(ctx context.Context, found kadm.TopicDetails, sources []string) []diag.Finding {
	var all []diag.Finding
	o := &b.listener.options
	need := 0
	for _, name := range sources {
		if name != o.RetryTopic {
			need = max(need, b.sizeLimit(ctx, name)+headerOverhead)
		}
	}
	for _, name := range o.ownTopics() {
		f := diag.Passed("topic", "%s accepts failed records", name)
		switch limit := b.sizeLimit(ctx, name); {
		case !found.Has(name):
			f = diag.Found("topic", "%s does not exist", name).
				If(true, diag.Warning, "failed records are sent to this topic", "start a consumer, or "+createTopic+name+
					" --replication-factor N, where N is the highest factor of the subscribed topics, but 3 instead of 2 if "+
					"there are enough brokers")
		case denies(found[name].AuthorizedOperations, kadm.OpWrite):
			f = diag.Found("topic", "the user is not authorized to write to %s", name).
				If(true, diag.Problem, blocks, "grant Write permission on the topic")
		case isCompacted(ctx, b.admin, name):
			f = diag.Found("topic", "%s is compacted", name).If(true, diag.Problem, deletesFailed, stopCompaction)
		case limit > 0 && limit < need:
			f = diag.Found("topic", "%s only accepts records up to %d bytes", name, limit).
				If(true, diag.Warning, blocks, fmt.Sprintf("set its max.message.bytes to %d or more", 2*need))
		}
		all = append(all, f)
	}
	return all
}

// sizeLimit returns a topic's max.message.bytes, or 0 if Kafka does not report it.
func (b *groupBroker) sizeLimit(ctx context.Context, topic string) int {
	limit, _ := strconv.Atoi(topicSetting(ctx, b.admin, topic, "max.message.bytes")) // 0 without a value
	return limit
}

func isCompacted(ctx context.Context, admin *kadm.Client, topic string) bool {
	return strings.Contains(topicSetting(ctx, admin, topic, "cleanup.policy"), "compact")
}

// topicSetting returns a topic setting, or "" if Kafka does not report it.
func topicSetting(ctx context.Context, admin *kadm.Client, topic, name string) string {
	configs, _ := admin.DescribeTopicConfigs(ctx, topic) // the user may not have this optional permission
	for _, resource := range configs {
		for _, c := range resource.Configs {
			if c.Key == name {
				return c.MaybeValue()
			}
		}
	}
	return ""
}

func (b *groupBroker) members(ctx context.Context) []diag.Finding {
	name := b.listener.group
	group, err := b.describeGroup(ctx)
	if err != nil {
		return []diag.Finding{requestFailed("group", err)}
	}
	subscriptions := map[string][]string{}
	for id, topics := range group.topics {
		subscriptions[id] = slices.DeleteFunc(topics, func(t string) bool { return t == b.listener.options.RetryTopic })
	}
	f := diag.Found("group", "the member count of %s is %d", name, group.members).
		If(group.members == 0, diag.Note, "nothing is consumed", "start a consumer, unless the group was stopped on purpose")
	offered := slices.ContainsFunc(balancers(), func(g kgo.GroupBalancer) bool {
		return g.ProtocolName() == group.balancer
	})
	switch {
	case denies(group.permissions, kadm.OpRead):
		f = diag.Found("group", "the user is not authorized to join %s", name).
			If(true, diag.Problem, noRecords, "grant Read permission on the group")
	case group.members > 0 && group.balancer != "" && !offered:
		f = diag.Found("group", "the members of %s use the balancer %s", name, group.balancer).
			If(true, diag.Problem, "new consumers cannot join", "add the range balancer to the existing members, or stop them")
	}
	return []diag.Finding{
		f, diag.Subscriptions(subscriptions, diag.Warning, "a retry fails on any member that has no handler for its topic"),
	}
}

func (b *groupBroker) offsets(ctx context.Context, cluster kadm.Metadata, topics []string) []diag.Finding {
	if len(topics) == 0 {
		return nil
	}
	found, err := positions(ctx, b.admin, b.listener.group, topics...)
	all := health.Findings(b.listener.group, slices.Collect(maps.Values(found)))
	slices.SortFunc(all, func(a, b diag.Finding) int { return cmp.Compare(a.What, b.What) })
	if err != nil {
		return append(all, requestFailed("offsets", err))
	}
	past := history{group: b.listener.group, store: b.listener.readiness.Reporter}
	for _, topic := range topics {
		read, _ := past.load(ctx, cluster.Cluster, topic) // the doctor reports a store that is not responding
		committed := slices.ContainsFunc(slices.Collect(maps.Keys(found)), func(at topicPartition) bool {
			return at.topic == topic
		})
		if !committed && read == cluster.Topics[topic].ID.String() && topic != b.listener.options.RetryTopic {
			all = append(all, health.MissingOffsets(b.listener.group, topic, resetCommand(b.listener.group, topic)))
		}
	}
	return all
}
