//go:build unix

package dedupctl

import (
	"slices"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/firstchecks"
)

// setup is a way to run a consumer group that the manual describes. The test in test/grpc has those with gRPC.
type setup struct {
	name  string
	short bool     // it runs in the full tier, and not only in the long one
	on    []string // the brokers on which it runs; nil means all

	prepare func(*deployment) // changes the defaults; may be nil
	stage   func(*deployment) // nil starts a consumer, and has it handle orders and duplicates

	want firstchecks.Want
}

var (
	onlyRocketMQ = []string{"RocketMQ"}
	onlyKafka    = []string{"Kafka"}

	// The audit rejects these groups, and the runbook says to skip it for them.
	auditInService = firstchecks.Want{Audit: firstchecks.Result{Code: 4, Pattern: "must run inside your service"}}
	noAudit        = firstchecks.Want{Audit: firstchecks.Result{Code: 2, Pattern: "another client"}}
)

var setups = []setup{
	// Listeners.
	{name: "the defaults", short: true},
	{name: "orderly", short: true, on: onlyRocketMQ, prepare: func(d *deployment) { d.orderly = true }},
	{name: "batches", on: onlyRocketMQ, prepare: func(d *deployment) { d.handler = batchHandler }},
	{name: "a namespace", on: onlyRocketMQ, prepare: func(d *deployment) { d.fixture = inNamespace(d.t, d.fixture) }},
	{name: "several topics, of which one is idle", on: []string{"RocketMQ", "Kafka"}, prepare: (*deployment).addTopic},
	{name: "a framework's consumer with middleware", on: onlyRocketMQ, prepare: func(d *deployment) { d.framework = true }},
	{
		name: "tags", on: onlyRocketMQ,
		// A file rejects the second tag, but the tool must still accept the settings that the consumer has saved.
		prepare: func(d *deployment) { d.tags = []string{"paid", "order paid"} },
		stage: func(d *deployment) {
			d.start()
			d.order("A", "--tag=paid")
			d.send("B", "--tag=created")
		},
	},
	{name: "order by partition", on: onlyKafka, prepare: func(d *deployment) { d.kafkaOrder = kafkalistener.OrderPartition }},
	{name: "no order", short: true, on: onlyKafka, prepare: func(d *deployment) { d.kafkaOrder = kafkalistener.OrderNone }},
	{
		name: "a producer with transactions", on: onlyKafka,
		stage: func(d *deployment) {
			stop := d.start()
			d.order("A")
			d.sendInTransactions()
			stop()
		},
	},
	{
		name: "another client", short: true, on: onlyKafka,
		prepare: func(d *deployment) {
			d.otherClient = true
			d.withoutBroker = true
		},
		want: noAudit,
	},
	{
		name: "another client, and the tool has the broker's address", on: onlyKafka,
		prepare: func(d *deployment) { d.otherClient = true },
	},

	// Stores.
	{name: "compact Redis", on: onlyKafka, prepare: func(d *deployment) { d.edit("redis: {", "redis: {compact: 1000, ") }},
	{
		name: "a Redis cluster", on: onlyKafka,
		prepare: func(d *deployment) {
			d.edit("addrs: ["+testserver.Shared(d.t, "DEDUP_TEST_REDIS"),
				"cluster: true, addrs: ["+testserver.Shared(d.t, "DEDUP_TEST_REDIS_CLUSTER"))
		},
	},
	{
		name: "a cloud Redis without INFO and CONFIG", short: true, on: onlyKafka,
		prepare: func(d *deployment) {
			d.useOwnRedis("--rename-command", "INFO", "", "--rename-command", "CONFIG", "")
			d.edit("redis: {", "redis: {no_info: true, compact: 1000, ")
		},
	},
	{
		name: "Redis shared with Java", on: onlyRocketMQ,
		prepare: func(d *deployment) {
			d.useOwnRedis()
			d.edit(`prefix: "`+d.prefix+`"`, "java_compatible: true")
		},
	},
	{name: "MySQL", on: onlyRocketMQ, prepare: (*deployment).useMySQL},
	{name: "PostgreSQL", on: onlyKafka, prepare: func(d *deployment) { d.usePostgres(d.t) }},
	{name: "SQLite", on: onlyKafka, prepare: func(d *deployment) { d.useSQLite(d.t) }},
	{name: "a cache in Redis", on: onlyKafka, prepare: func(d *deployment) { d.useLayers("recent: redis") }},
	{name: "a cache in memory", on: onlyKafka, prepare: func(d *deployment) { d.useLayers("recent: memory") }},
	{name: "a Bloom filter", short: true, on: onlyKafka, prepare: func(d *deployment) { d.useFilter("bloom") }},
	{name: "a bitmap filter", on: onlyKafka, prepare: func(d *deployment) { d.useFilter("bitmap") }},
	{name: "a filter in Redis", on: onlyKafka, prepare: func(d *deployment) { d.useFilter("redis") }},

	// Handlers.
	{
		name: "transactions on MySQL",
		prepare: func(d *deployment) {
			d.useMySQL()
			d.handler = txHandler
		},
	},
	{
		name: "transactions on shards",
		prepare: func(d *deployment) {
			d.shards = threeShards(d.t)
			d.handler = txHandler
		},
	},
	{
		name: "a transaction for each batch on PostgreSQL",
		prepare: func(d *deployment) {
			d.usePostgres(d.t)
			d.handler = txBatchHandler
		},
	},
	{
		name: "an outbox", on: onlyRocketMQ,
		prepare: func(d *deployment) {
			d.useMySQL()
			d.handler = outboxHandler
		},
	},
	{name: "a reconciler", on: onlyKafka, prepare: func(d *deployment) { d.reconciles = true }},
	{name: "steps", on: onlyKafka, prepare: func(d *deployment) { d.work = inSteps }},
	{name: "a first attempt that fails", on: onlyKafka, prepare: func(d *deployment) { d.work = failOnce() }},

	// Keys.
	{name: "a fingerprint", on: onlyKafka, prepare: func(d *deployment) { d.fingerprint = key.Body() }},
	{name: "a key from a Go function", prepare: func(d *deployment) { d.key = key.Func(orderNumber) }, want: auditInService},
	{
		name: "no key at all", short: true,
		prepare: func(d *deployment) { d.key = nil },
	},
	{
		name: "two groups share an application", on: onlyKafka,
		prepare: func(d *deployment) { d.application = d.topic + "-shop" },
		stage: func(d *deployment) {
			d.start()
			d.order("A")
			other := *d
			other.group += "-other"
			other.start()
			d.awaitDeliveries(2 * d.sent)
		},
	},

	// The life of a group.
	{
		name: "an idle consumer", short: true,
		stage: func(d *deployment) { d.start() },
		want:  firstchecks.Want{Audit: firstchecks.Result{Pattern: "there are none"}},
	},
	{
		name: "a new group on an old topic", on: onlyRocketMQ,
		stage: func(d *deployment) {
			d.send("old", "--count=4")
			d.fromLast = true
			d.start()
			d.order("A")
		},
	},
	{
		name: "an existing group adds the library", short: true, on: []string{"RocketMQ", "Kafka"},
		stage: func(d *deployment) {
			d.consumeWithoutLibrary()
			d.start()
			d.order("A")
		},
		// The audit cannot know whether the orders from before the library have run.
		want: firstchecks.Want{Audit: firstchecks.Result{Code: 4, Pattern: "may have been handled without this store"}},
	},
	{
		name:    "shadow mode",
		prepare: func(d *deployment) { d.policy.Mode = dedup.Shadow },
		want:    firstchecks.Want{Findings: []string{"warning mode"}}, // Duplicates run.
	},
	{
		name: "a rolling deploy that changes the lease",
		stage: func(d *deployment) {
			stopOld := d.start()
			d.order("A")
			d.policy.Lease = time.Minute
			d.start()
			d.check(firstchecks.Want{})
			stopOld()
			d.order("B")
		},
	},
	{
		name: "a stopped group", short: true,
		stage: func(d *deployment) {
			stop := d.start()
			d.order("A")
			stop()
			d.check(firstchecks.Want{})
			d.start()
			d.order("B")
		},
	},

	// These are not healthy. They show that the checks can fail.
	{
		name: "a stopped group with waiting messages", short: true, on: onlyKafka,
		stage: func(d *deployment) {
			stop := d.start()
			d.order("A")
			stop()
			d.send("B")
		},
		want: firstchecks.Want{
			Stuck:    firstchecks.Result{Code: 1, Pattern: "Stuck: waiting without a consumer: 1\n"},
			Audit:    firstchecks.Result{Pattern: "1 not finished yet"},
			Findings: []string{"problem lag"},
		},
	},
	{
		name: "messages run without their key", short: true, on: onlyKafka,
		prepare: func(d *deployment) {
			d.key = key.JSON("number")
			d.missingKey = key.MissingRun
		},
		want: firstchecks.Want{Alerts: []string{"DedupKeyMissing"}},
	},
	{
		name: "a producer repeats one order", on: onlyKafka,
		stage: func(d *deployment) {
			d.start()
			d.produce(d.t, "A", `--body={"no":"A"}`)
			d.awaitDeliveries(1) // A copy that meets the running order may be deferred, which the alert does not count.
			d.produce(d.t, "A", "--count=8", `--body={"no":"A"}`)
			d.awaitDeliveries(9)
		},
		want: firstchecks.Want{Alerts: []string{"DedupDuplicateStorm"}}, // It fires only after 15 minutes.
	},
}

func TestAHealthyGroupRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	for _, c := range setups {
		if !c.short && tier.Current() < tier.Long {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			onEveryBroker(t, func(t *testing.T, s fixture) {
				if c.on != nil && !slices.Contains(c.on, s.broker) {
					t.Log("runs only on", c.on)
					return
				}
				c.run(newDeployment(t, s))
			})
		})
	}
}

func (c setup) run(d *deployment) {
	if c.prepare != nil {
		c.prepare(d)
	}
	if c.stage != nil {
		c.stage(d)
	} else {
		d.start()
		d.order("A")
	}
	d.check(c.want)
}
