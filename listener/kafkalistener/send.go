package kafkalistener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// requestPause is the pause before a request to Kafka is repeated.
const requestPause = time.Second

// forward sends a retry or a dead letter until Kafka accepts it, and then lets the original's offset be committed.
// It gives up only when the partition is revoked, so a failed send does not cause the handler to run again.
// event is nil for a retry.
func (r *run) forward(it *item, c *kgo.Record, event *consumer.DeadEvent) {
	p := it.partition
	r.sending.RLock()
	err := send(p.client, c)
	r.sending.RUnlock()
	if err != nil {
		defer r.readiness.Block(fmt.Sprint(p.topic, "/", p.partition))()
		r.consumer.Log.Error("dedup: a retry or dead letter could not be sent, so its partition is blocked (retrying): "+
			"check that the topic exists, is writable, and has a large enough max.message.bytes",
			"consumerGroup", r.group, "to", c.Topic, "topic", p.topic, "queue", p.partition, "offset", it.offset,
			"error", err)
	}
	for released := false; err != nil && !released; {
		time.Sleep(requestPause)
		lock := r.sendLockAfter(err)
		lock.Lock()
		released = r.scheduler.released(p)
		err = send(p.client, c)
		lock.Unlock()
	}
	event.Report(err == nil)
	if err != nil {
		r.scheduler.retryAfter(it, 0)
		return
	}
	r.scheduler.finish(it)
}

// sendLockAfter returns the lock for repeating a send that failed with err. Kafka rejects a whole batch because of
// one record, so the record is sent alone. A timeout is the exception, because all sends would then wait for the broker
// that does not respond.
func (r *run) sendLockAfter(err error) sync.Locker {
	if errors.Is(err, context.DeadlineExceeded) {
		return r.sending.RLocker()
	}
	return &r.sending
}

func send(client *kgo.Client, r *kgo.Record) error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	err := produce(ctx, client, r)
	if errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.UnknownTopicOrPartition) {
		client.PurgeTopicsFromProducing(r.Topic) // otherwise the client rejects the topic once it is recreated
	}
	return err
}

// produce is like ProduceSync, but it also returns when ctx ends while the record is in flight.
func produce(ctx context.Context, client *kgo.Client, r *kgo.Record) error {
	sent := make(chan error, 1)
	own := cloneRecord(r) // The client and its hooks change the record.
	client.Produce(ctx, own, func(_ *kgo.Record, err error) { sent <- err })
	select {
	case err := <-sent:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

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
		id, err := create(ctx, s.admin, name, partitions, replicationFactor(found, s.topics...))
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

// create creates a retry topic or a dead-letter topic for topics with the given number of replicas. It returns no ID if
// the topic exists already.
func create(
	ctx context.Context, admin *kadm.Client, topic string, partitions, replicas int,
) (id kadm.TopicID, err error) {
	for _, factor := range factorsToTry(ctx, admin, topic, replicas) {
		id, err = createWithFactor(ctx, admin, topic, partitions, factor)
		if errors.Is(err, kerr.ThrottlingQuotaExceeded) { // The factor is fine, and the client waits out the throttling.
			id, err = createWithFactor(ctx, admin, topic, partitions, factor)
		}
		if err == nil {
			break
		}
	}
	return id, err
}

// factorsToTry returns the replication factors to request, in order. It avoids a factor below the cluster's default,
// because the cluster's min.insync.replicas could then block writes while one broker is down.
func factorsToTry(ctx context.Context, admin *kadm.Client, topic string, replicas int) []int {
	if replicas <= 1 {
		return []int{clusterDefault}
	}
	reported := defaultFactor(ctx, admin, topic)
	switch {
	case reported >= replicas:
		return []int{clusterDefault}
	case replicas == 2: // The cluster's min.insync.replicas is often 2, even if its default factor is 1.
		return []int{3, 2, clusterDefault}
	}
	return []int{replicas, clusterDefault}
}

// defaultFactor returns the replication factor that the cluster would give a new topic, or less than 1 if it is
// unknown. Kafka reports it only to a user with the DescribeConfigs permission on that topic.
func defaultFactor(ctx context.Context, admin *kadm.Client, topic string) int {
	// A policy may reject a request without this setting.
	config := map[string]*string{"cleanup.policy": new("delete")}
	// One partition is enough, and more could use up the quota for creating them. After an error, the response is empty.
	validated, _ := admin.ValidateCreateTopics(ctx, 1, clusterDefault, config, topic)
	return int(validated[topic].ReplicationFactor)
}

// createWithFactor creates a topic that accepts every record of the subscribed topics with our headers added. It sets
// max.message.bytes to 100 MiB, the default limit of a request. If the cluster rejects that, as managed ones may,
// it tries 8 MiB and then the cluster's default.
func createWithFactor(
	ctx context.Context, admin *kadm.Client, topic string, partitions, replicas int,
) (_ kadm.TopicID, err error) {
	for _, size := range []int{100 << 20, 8 << 20, 0} {
		config := map[string]*string{"cleanup.policy": new("delete")}
		if size > 0 {
			config["max.message.bytes"] = new(strconv.Itoa(size))
		}
		var created kadm.CreateTopicResponse
		created, err = admin.CreateTopic(ctx, int32(partitions), int16(replicas), config, topic)
		err = cmp.Or(err, created.Err)
		if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
			return created.ID, nil
		}
		if !errors.Is(err, kerr.PolicyViolation) && !errors.Is(err, kerr.InvalidConfig) {
			break
		}
	}
	return kadm.TopicID{}, fmt.Errorf("create topic %s: %w: create it manually, or grant Create permission", topic, err)
}
