package kafka_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
)

// topicRules says how a fake cluster of three brokers creates the topics of a group. The default of kfake is not
// configurable.
type topicRules struct {
	defaultFactor int16
	hidesDefault  bool                                            // as from a user without DescribeConfigs
	rejects       func(kmsg.CreateTopicsRequestTopic) *kerr.Error // optional
}

func (rules topicRules) apply(cluster *kfake.Cluster) {
	cluster.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		request := r.(*kmsg.CreateTopicsRequest)
		topic := &request.Topics[0]
		result := kmsg.NewCreateTopicsResponseTopic()
		result.Topic = topic.Topic
		var rejection *kerr.Error
		if rules.rejects != nil && strings.HasPrefix(topic.Topic, "billing") {
			rejection = rules.rejects(*topic)
		}
		if request.ValidateOnly && topic.NumPartitions > 1 { // On Kafka, the creation after it would be throttled.
			rejection = kerr.ThrottlingQuotaExceeded
		}
		if topic.ReplicationFactor == -1 {
			topic.ReplicationFactor = rules.defaultFactor
		}
		switch {
		case rejection != nil:
			result.ErrorCode = rejection.Code
		case !request.ValidateOnly:
			return nil, nil, false
		case !rules.hidesDefault: // Unlike Kafka, kfake reports only the requested settings.
			result.ReplicationFactor = topic.ReplicationFactor
			result.Configs = []kmsg.CreateTopicsResponseTopicConfig{{Name: "retention.ms", Value: new("604800000")}}
		}
		response := request.ResponseKind().(*kmsg.CreateTopicsResponse)
		response.Topics = append(response.Topics, result)
		return response, nil, true
	})
}

func newReplicatedFixture(t *testing.T, rules topicRules) *fixture {
	return newFakeCluster(t, []int{9092, 9093, 9094}, 1, rules.apply)
}

// createReplicated creates a topic, unless replicas is 0.
func (r *fixture) createReplicated(topic string, replicas int16) {
	r.Helper()
	if replicas > 0 {
		_, err := kadm.NewClient(r.client).CreateTopic(r.Context(), 2, replicas, nil, topic)
		r.must(err)
	}
}

// replicasOf returns the replica count of a topic, or 0 if it does not exist.
func (r *fixture) replicasOf(topic string) int {
	r.Helper()
	found, err := kadm.NewClient(r.client).Metadata(kadm.WithAuthorizedOps(r.Context()), topic) // skips the cache
	r.must(err)
	return len(found.Topics[topic].Partitions[0].Replicas)
}

// listenerOf returns a listener that is subscribed to the topics, and its log.
func (r *fixture) listenerOf(order kafkalistener.Order, topics ...string) (*kafkalistener.Listener, *handlerLog) {
	r.Helper()
	logged := &handlerLog{}
	guard := dedup.Options{Logger: slog.New(slog.NewTextHandler(logged, nil))}
	l, err := kafkalistener.New(r.group, r.store, kafkalistener.Options{Key: body, Order: order, Guard: guard})
	r.must(err)
	for _, topic := range topics {
		r.must(l.Subscribe(topic, func(context.Context, *kgo.Record) error { return nil }))
	}
	r.Cleanup(func() { r.must(l.Close()) })
	return l, logged
}

// wantWarnings checks which topics the log has reported for their single replica.
func (r *fixture) wantWarnings(logged *handlerLog, suffixes ...string) {
	r.Helper()
	var got []string
	for _, line := range logged.all() {
		if strings.Contains(line, "only one replica") {
			_, rest, _ := strings.Cut(line, "topic="+r.group)
			got = append(got, strings.Fields(rest)[0])
		}
	}
	r.wantInAnyOrder(got, suffixes...)
}

func TestRetryAndDeadLetterTopicsGetTheReplicasOfTheSubscribedTopics(t *testing.T) {
	rejectsFactor := func(err *kerr.Error) func(kmsg.CreateTopicsRequestTopic) *kerr.Error {
		return func(topic kmsg.CreateTopicsRequestTopic) *kerr.Error {
			if topic.ReplicationFactor != -1 {
				return err
			}
			return nil
		}
	}
	rejectsLargeRecords := func(topic kmsg.CreateTopicsRequestTopic) *kerr.Error {
		if len(topic.Configs) != 1 { // It accepts only cleanup.policy.
			return kerr.PolicyViolation
		}
		return nil
	}
	rejectsThree := func(topic kmsg.CreateTopicsRequestTopic) *kerr.Error {
		if topic.ReplicationFactor == 3 {
			return kerr.InvalidReplicationFactor
		}
		return nil
	}
	throttled := false
	throttlesOnce := func(topic kmsg.CreateTopicsRequestTopic) *kerr.Error {
		if throttled || topic.ReplicationFactor == -1 {
			return nil
		}
		throttled = true
		return kerr.ThrottlingQuotaExceeded
	}
	both := []string{"-retry", "-dead"}
	for name, c := range map[string]struct {
		rules    topicRules
		payments int16 // the other subscribed topic has one replica
		want     int
		warnings []string
	}{
		"the highest factor counts":      {topicRules{defaultFactor: 1}, 3, 3, nil},
		"the default is higher":          {topicRules{defaultFactor: 3}, 2, 3, nil},
		"the default is hidden":          {topicRules{defaultFactor: 1, hidesDefault: true}, 3, 3, nil},
		"the hidden default is higher":   {topicRules{defaultFactor: 3, hidesDefault: true}, 2, 3, nil},
		"there are only two brokers":     {topicRules{defaultFactor: 1, hidesDefault: true, rejects: rejectsThree}, 2, 2, nil},
		"the default is 1":               {topicRules{defaultFactor: 1}, 2, 3, nil},
		"the same with two brokers":      {topicRules{defaultFactor: 1, rejects: rejectsThree}, 2, 2, nil},
		"the default is 2":               {topicRules{defaultFactor: 2}, 2, 2, nil},
		"the quota is used up":           {topicRules{defaultFactor: 1, rejects: throttlesOnce}, 3, 3, nil},
		"nothing is replicated":          {topicRules{defaultFactor: 1}, 1, 1, nil},
		"only the default is":            {topicRules{defaultFactor: 2, hidesDefault: true}, 1, 2, nil},
		"the size is rejected":           {topicRules{defaultFactor: 1, rejects: rejectsLargeRecords}, 3, 3, nil},
		"a policy checks the validation": {topicRules{defaultFactor: 3, rejects: rejectsLargeRecords}, 2, 3, nil},
		"a policy rejects it":            {topicRules{defaultFactor: 2, rejects: rejectsFactor(kerr.PolicyViolation)}, 3, 2, nil},
		"brokers are missing": {
			topicRules{defaultFactor: 1, rejects: rejectsFactor(kerr.InvalidReplicationFactor)}, 3, 1, both,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newReplicatedFixture(t, c.rules)
				r.createReplicated("payments", c.payments)
				l, logged := r.listenerOf(kafkalistener.OrderNone, r.orders, "payments")
				r.must(l.Start(t.Context(), r.kafka...))
				time.Sleep(time.Minute)
				for _, suffix := range both {
					if got := r.replicasOf(r.group + suffix); got != c.want {
						t.Errorf("%s: got %d replicas, want %d", suffix, got, c.want)
					}
				}
				r.wantWarnings(logged, c.warnings...)
			})
		})
	}
}

func retentionOf(ctx context.Context, kafka *kadm.Client, topic string) string {
	configs, _ := kafka.DescribeTopicConfigs(ctx, topic) // The result is then empty.
	for _, resource := range configs {
		for _, c := range resource.Configs {
			if c.Key == "retention.ms" {
				return c.MaybeValue()
			}
		}
	}
	return ""
}

func TestRetryAndDeadLetterTopicsGetTheRetentionOfTheSubscribedTopics(t *testing.T) {
	days := func(n int64) string { return fmt.Sprint(n * 86_400_000) }
	rejects := func(name string) topicRules {
		return topicRules{defaultFactor: 1, rejects: func(topic kmsg.CreateTopicsRequestTopic) *kerr.Error {
			if slices.ContainsFunc(topic.Configs, func(c kmsg.CreateTopicsRequestTopicConfig) bool { return c.Name == name }) {
				return kerr.PolicyViolation
			}
			return nil
		}}
	}
	plain := topicRules{defaultFactor: 1}
	for name, c := range map[string]struct {
		rules          topicRules
		setting, value string // of the other subscribed topic
		want           string
		warnings       int
	}{
		"it is longer":              {plain, "retention.ms", days(30), days(30), 0},
		"it is shorter":             {plain, "retention.ms", days(1), days(7), 0},
		"it is a year":              {plain, "retention.ms", days(365), days(31), 0},
		"it is forever":             {plain, "retention.ms", "-1", days(31), 0},
		"the topic is compacted":    {plain, "cleanup.policy", "compact", days(31), 0},
		"the default is hidden":     {topicRules{defaultFactor: 1, hidesDefault: true}, "retention.ms", days(30), days(7), 2},
		"the retention is rejected": {rejects("retention.ms"), "retention.ms", days(30), days(7), 2},
		"the segments are rejected": {rejects("segment.ms"), "retention.ms", days(30), days(30), 0},
		"the size is rejected":      {rejects("max.message.bytes"), "retention.ms", days(30), days(30), 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newReplicatedFixture(t, c.rules)
				kafka := kadm.NewClient(r.client)
				_, err := kafka.CreateTopic(t.Context(), 1, 1, map[string]*string{c.setting: &c.value}, "payments")
				r.must(err)
				l, logged := r.listenerOf(kafkalistener.OrderNone, r.orders, "payments")
				r.must(l.Start(t.Context(), r.kafka...))
				for _, suffix := range []string{"-retry", "-dead"} {
					if got := retentionOf(t.Context(), kafka, r.group+suffix); got != c.want {
						t.Errorf("%s: got %s ms, want %s", suffix, got, c.want)
					}
				}
				if got := strings.Count(fmt.Sprint(logged.all()), "check its retention.ms"); got != c.warnings {
					t.Errorf("got %d warnings, want %d: %v", got, c.warnings, logged.all())
				}
			})
		})
	}
}

func TestAnExistingTopicWithOneReplicaIsLoggedOnceAndNotChanged(t *testing.T) {
	for _, retry := range []int16{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			r := newReplicatedFixture(t, topicRules{defaultFactor: 1})
			r.createReplicated(r.group+"-retry", retry)
			l, logged := r.listenerOf(kafkalistener.OrderKey, "payments")
			go func() { r.must(l.Run(t.Context(), r.kafka...)) }()
			time.Sleep(time.Minute)
			r.wantWarnings(logged)
			r.createReplicated("payments", 3)
			time.Sleep(time.Minute)
			r.wantWarnings(logged, []string{"-dead", "-retry"}[:1+retry]...)
			got := []int{r.replicasOf(r.group + "-dead"), r.replicasOf(r.group + "-retry")}
			if want := []int{1, int(retry)}; !slices.Equal(got, want) {
				t.Errorf("replicas of the dead-letter and retry topics: got %v, want %v", got, want)
			}
		})
	}
}

func TestTheDoctorsCommandForAMissingTopicHasAReplicationFactor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReplicatedFixture(t, topicRules{defaultFactor: 1})
		l, _ := r.listenerOf(kafkalistener.OrderNone, r.orders)
		all := l.Broker(r.client).(diag.Examiner).Examine(t.Context())
		for _, suffix := range []string{"-retry", "-dead"} {
			want := "--create --topic " + r.group + suffix + " --replication-factor N, where N is the highest factor of the " +
				"subscribed topics, but 3 instead of 2"
			if !slices.ContainsFunc(all, func(f diag.Finding) bool { return strings.Contains(f.Fix, want) }) {
				t.Errorf("got %q, want a fix with %q", all, want)
			}
		}
	})
}

func TestTheToolsRetryTopicGetsTheReplicasOfTheGroupsTopics(t *testing.T) {
	for name, c := range map[string]struct {
		payments, dead int16 // 0: missing
		want           int
	}{
		"the subscribed topic":  {3, 1, 3},
		"the dead-letter topic": {0, 3, 3},
		"neither":               {0, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newReplicatedFixture(t, topicRules{defaultFactor: 1})
				r.createReplicated("payments", c.payments)
				r.createReplicated(r.group+"-dead", c.dead)
				r.send("a")
				l, _ := r.listenerOf(kafkalistener.OrderKey, r.orders, "payments")
				r.replayFirst(l)
				if got := r.replicasOf(r.group + "-retry"); got != c.want {
					t.Errorf("got %d replicas, want %d", got, c.want)
				}
			})
		})
	}
}

// replayFirst sends the first order to the retry topic, as the tool does.
func (r *fixture) replayFirst(l *kafkalistener.Listener) {
	r.Helper()
	broker := l.Broker(r.client)
	queues, err := broker.Queues(r.Context(), r.orders)
	r.must(err)
	var first inspect.Message
	r.must(broker.Read(r.Context(), []inspect.Range{{Queue: queues[0], To: 1}}, func(m inspect.Message) bool {
		first = m
		return false
	}))
	r.must(first.Send(r.Context()))
}
