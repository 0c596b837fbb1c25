package kafkalistener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// createOwnTopics creates the retry topic and the dead-letter topic if they are needed and missing. The retry
// topic gets as many partitions as the largest subscribed topic. At startup, it rejects a compacted topic.
func (s *session) createOwnTopics(ctx context.Context, found kadm.TopicDetails) error {
	for _, name := range s.ownTopics {
		if found.Has(name) {
			if !s.connected && isCompacted(ctx, s.admin, name) {
				return fmt.Errorf("topic %s is compacted, so %s: %s", name, deletesFailed, stopCompaction)
			}
			continue
		}
		partitions := 1
		if name == s.retryTopic {
			for _, topic := range s.topics {
				partitions = max(partitions, len(found[topic].Partitions))
			}
		}
		id, err := create(ctx, s.admin, s.log.With("consumerGroup", s.group), name, partitions, found, s.topics)
		if err != nil {
			return err
		}
		if id != (kadm.TopicID{}) { // the new topic can be read immediately, without waiting for the next check
			found[name] = kadm.TopicDetail{Topic: name, ID: id}
		}
	}
	return nil
}

// warnOfSingleReplica logs a warning, once per topic, if the retry or dead-letter topic has one replica while a
// subscribed topic has more.
func (m *member) warnOfSingleReplica(found kadm.TopicDetails) {
	replicas := replicationFactor(found, m.topics...)
	for _, name := range append([]string{m.retryTopic}, m.ownTopics...) {
		if replicas > 1 && replicationFactor(found, name) == 1 && !slices.Contains(m.warned, name) {
			m.warned = append(m.warned, name)
			m.log.Warn("dedup: a retry or dead-letter topic has only one replica, so its messages are lost if that broker "+
				"loses its disk: add replicas with kafka-reassign-partitions.sh",
				"consumerGroup", m.group, "topic", name, "recommendedReplicas", replicas)
		}
	}
}

// replicationFactor returns the highest replication factor of the topics, or 0 if none is known. A topic's factor is
// the smallest replica count of its partitions, because a partition has extra replicas while it is being reassigned.
func replicationFactor(found kadm.TopicDetails, topics ...string) (highest int) {
	for _, topic := range topics {
		var counts []int
		for _, p := range found[topic].Partitions {
			counts = append(counts, len(p.Replicas))
		}
		if len(counts) > 0 {
			highest = max(highest, slices.Min(counts))
		}
	}
	return highest
}

// clusterDefault is the replication factor that asks for the cluster's default.replication.factor.
const clusterDefault = -1

// create creates a retry topic or a dead-letter topic for the source topics. It returns no ID if the topic exists
// already. If it cannot give the topic the retention of its sources, it logs a warning.
func create(
	ctx context.Context, admin *kadm.Client, log *slog.Logger, topic string, partitions int,
	found kadm.TopicDetails, sources []string,
) (id kadm.TopicID, err error) {
	defaults := clusterDefaults(ctx, admin, topic)
	retention, errRetention := retentionFor(ctx, admin, defaults, found, sources)
	var accepted bool
	for _, factor := range factorsToTry(replicationFactor(found, sources...), int(defaults.ReplicationFactor)) {
		id, accepted, err = createWithFactor(ctx, admin, topic, partitions, factor, retention)
		if errors.Is(err, kerr.ThrottlingQuotaExceeded) { // The factor is fine, and the client waits out the throttling.
			id, accepted, err = createWithFactor(ctx, admin, topic, partitions, factor, retention)
		}
		if err == nil {
			break
		}
	}
	if !accepted {
		errRetention = fmt.Errorf("the cluster rejected retention.ms=%s", retention)
	}
	if err == nil && errRetention != nil {
		log.Warn("dedup: a new retry or dead-letter topic may keep its messages for less time than the subscribed topics: "+
			"check its retention.ms", "topic", topic, "error", errRetention)
	}
	return id, err
}

// clusterDefaults returns the replication factor and the settings that the cluster would give a new topic. Kafka
// reports them only to a user with the DescribeConfigs permission on that topic.
func clusterDefaults(ctx context.Context, admin *kadm.Client, topic string) kadm.CreateTopicResponse {
	// A policy may reject a request without this setting.
	config := map[string]*string{"cleanup.policy": new("delete")}
	// One partition is enough, and more could use up the quota for creating them. After an error, the response is empty.
	validated, _ := admin.ValidateCreateTopics(ctx, 1, clusterDefault, config, topic)
	return validated[topic]
}

// retentionFor returns the retention.ms of the source that keeps its records longest, or "" if the cluster's default is
// at least as long or is unknown. The error says which retention it could not read.
func retentionFor(
	ctx context.Context, admin *kadm.Client, defaults kadm.CreateTopicResponse, found kadm.TopicDetails, sources []string,
) (retention string, err error) {
	setting := defaults.Configs["retention.ms"]
	least, known := parseRetention(setting.MaybeValue())
	if !known {
		return "", errors.New("the cluster did not report its default retention, which needs DescribeConfigs permission")
	}
	longest := least
	for _, topic := range sources {
		millis, known := parseRetention(topicSetting(ctx, admin, topic, "retention.ms"))
		switch {
		case !found.Has(topic):
		case !known:
			err = fmt.Errorf("the cluster did not report the retention of %s, which needs DescribeConfigs permission", topic)
		case topicSetting(ctx, admin, topic, "cleanup.policy") == "compact": // It ignores retention.ms.
			longest = max(longest, maxRetention)
		default:
			longest = max(longest, millis)
		}
	}
	if longest == least {
		return "", err
	}
	return strconv.FormatInt(longest, 10), err
}

// maxRetention is the highest retention.ms that we set. After that time, the tool would list a dismissed dead letter
// again.
const maxRetention = int64(status.NoteRetention / time.Millisecond)

// parseRetention returns a value of retention.ms, but at most maxRetention. Kafka's -1 means forever.
func parseRetention(value string) (millis int64, ok bool) {
	millis, err := strconv.ParseInt(value, 10, 64)
	if millis < 0 {
		return maxRetention, err == nil
	}
	return min(millis, maxRetention), err == nil
}

// factorsToTry returns the replication factors to request, in order, for sources with the given number of replicas. It
// avoids a factor below the cluster's default, because the cluster's min.insync.replicas could then block writes while
// one broker is down. reported is that default, or less than 1 if it is unknown.
func factorsToTry(replicas, reported int) []int {
	switch {
	case replicas <= 1, reported >= replicas:
		return []int{clusterDefault}
	case replicas == 2: // The cluster's min.insync.replicas is often 2, even if its default factor is 1.
		return []int{3, 2, clusterDefault}
	}
	return []int{replicas, clusterDefault}
}

// createWithFactor creates a topic that accepts every record of the subscribed topics with our headers added. It sets
// max.message.bytes to 100 MiB, the default limit of a request. If the cluster rejects that, as managed ones may,
// it tries 8 MiB and then the cluster's default. If it rejects all of those, it tries them without the retention.
func createWithFactor(
	ctx context.Context, admin *kadm.Client, topic string, partitions, replicas int, retention string,
) (_ kadm.TopicID, hasRetention bool, err error) {
	for _, config := range configsToTry(retention) {
		var created kadm.CreateTopicResponse
		created, err = admin.CreateTopic(ctx, int32(partitions), int16(replicas), config, topic)
		err = cmp.Or(err, created.Err)
		if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
			return created.ID, retention == "" || config["retention.ms"] != nil, nil
		}
		if !errors.Is(err, kerr.PolicyViolation) && !errors.Is(err, kerr.InvalidConfig) {
			break
		}
	}
	err = fmt.Errorf("create topic %s: %w: create it manually, or grant Create permission", topic, err)
	return kadm.TopicID{}, false, err
}

func configsToTry(retention string) (all []map[string]*string) {
	limits := []map[string]*string{{}}
	if retention != "" {
		// Kafka deletes whole segments. With its default of a week each, a dead letter would outlast its dismissal.
		withSegments := map[string]*string{"retention.ms": &retention, "segment.ms": new("86400000")}
		limits = []map[string]*string{withSegments, {"retention.ms": &retention}, {}}
	}
	for _, limit := range limits {
		for _, size := range []int{100 << 20, 8 << 20, 0} {
			config := maps.Clone(limit)
			config["cleanup.policy"] = new("delete")
			if size > 0 {
				config["max.message.bytes"] = new(strconv.Itoa(size))
			}
			all = append(all, config)
		}
	}
	return all
}
