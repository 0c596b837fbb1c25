package config_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
)

// minimalKafka is the shortest YAML for Kafka that loads without a warning.
const minimalKafka = `
kafka: {brokers: [10.0.0.1:9092], group: billing}
store: {redis: {addrs: [10.0.0.5:6379]}}
topics:
  - {name: shop.orders, key: json:order.no}
`

func TestAKafkaConsumerNeedsNoRocketMQ(t *testing.T) {
	c := load(t, minimalKafka)
	want := config.Default().Kafka
	want.Brokers = []string{"10.0.0.1:9092"}
	want.Group = "billing"
	if !c.UsesKafka() || c.Application != "billing" || !reflect.DeepEqual(c.Kafka, want) {
		t.Errorf("got %+v of the application %q, want %+v of billing", c.Kafka, c.Application, want)
	}
	if w := c.Warnings(); len(w) > 0 {
		t.Errorf("got warnings %v, want none", w)
	}
	if again := load(t, c.String()); again.String() != c.String() {
		t.Errorf("printed and loaded again: got\n%v\nwant\n%v", again, c)
	}
	full := load(t, strings.Replace(minimalKafka, "group: billing", `group: billing, order: none, parallel: 8, window: 100,
    consume_from: first, session_timeout: 10s, retries: [1s, 2s], retry_topic: later, dead_letter_topic: dead,
    tls: {enabled: true}, sasl: {mechanism: scram-sha-512, username: u, password: hunter2}`, 1))
	if k := full.Kafka; k.Order != "none" || k.Retries[1] != 2*time.Second || k.SASL.Password.Reveal() != "hunter2" || !k.TLS.Enabled {
		t.Errorf("got %+v", k)
	}
}

func TestKafkaSettingsThatCannotWork(t *testing.T) {
	for from, c := range map[string]struct{ to, want string }{
		"brokers: [10.0.0.1:9092], ": {"", "kafka.brokers: required; set it to the host:port of one or more brokers"},
		", group: billing":           {"", "kafka.group: required; set it to the consumer group"},
		"10.0.0.1:9092":              {"10.0.0.1", `kafka.brokers[0]: "10.0.0.1": must be host:port, one per entry`},
		"store:":                     {"rocketmq: {group: b}\nstore:", "kafka.brokers: the rocketmq section is also set; a file can configure only one consumer"},
		"group:":                     {"order: random, group:", `kafka.order: "random": must be key, key_only, partition or none`},
		"billing":                    {"billing, instance_id: $POD", `kafka.instance_id: "$POD": must be 1 to 249 letters, digits and . _ -`},
		"{brokers":                   {"{sasl: {username: u}, brokers", "kafka.sasl.mechanism: required; must be plain, scram-sha-256 or scram-sha-512"},
		" {brokers": {
			" {sasl: {mechanism: plain, username: u}, brokers", "kafka.sasl.password: required unless kafka.sasl.password_file is set",
		},
		", key:":        {", tags: paid, key:", `topics[0].tags: "paid": Kafka does not support tags: remove this setting`},
		"json:order.no": {"message_id", `topics[0].key: "message_id": Kafka has no message IDs or tags; use a key such as json:order.no`},
	} {
		if !strings.Contains(minimalKafka, from) {
			t.Errorf("%q is not in the configuration", from)
		}
		wantProblem(t, strings.Replace(minimalKafka, from, c.to, 1), c.want)
	}
}
