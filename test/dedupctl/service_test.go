//go:build unix

package dedupctl

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
)

// service is a consumer whose settings are Go code, as in the README. Its handler rejects orders until it is repaired.
type service struct {
	key, fingerprint *key.Extractor
	failure          string // the handler's error; "" means "rejected"
	ordered          bool   // the orderly listener, or Kafka's OrderPartition

	repaired atomic.Bool
	log      buffer

	mu      sync.Mutex // guards charged
	charged []string
}

// orderNumber is a key function, as one for Protobuf would be.
func orderNumber(m *key.Message) (string, error) {
	var order struct{ No string }
	err := json.Unmarshal(m.Body, &order)
	return "order-" + order.No, err
}

func (sv *service) handle(ctx context.Context) error {
	if !sv.repaired.Load() {
		return dedup.Permanent(errors.New(cmp.Or(sv.failure, "rejected")))
	}
	running, _ := dedup.FromContext(ctx)
	sv.mu.Lock()
	defer sv.mu.Unlock()
	sv.charged = append(sv.charged, running.Key.ID)
	return nil
}

func (sv *service) charges() []string {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	return slices.Clone(sv.charged)
}

// start starts the service on the servers of a fixture.
func (sv *service) start(t *testing.T, s fixture) {
	t.Helper()
	silenceClients()
	c, err := config.Load(s.file)
	if err != nil {
		t.Fatal(err)
	}
	records, closeRecords, err := open.Store(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = closeRecords() }) // The test is over.
	log := slog.New(slog.NewJSONHandler(&sv.log, nil))
	var stop func() error
	if c.UsesKafka() {
		o := kafkalistener.Options{Key: sv.key, Fingerprint: sv.fingerprint, Logger: log, DeadLetterTopic: s.topic + ".dlq"}
		if sv.ordered {
			o.Order = kafkalistener.OrderPartition
		}
		l, err := kafkalistener.New(s.topic, records, o)
		check(t, err)
		check(t, l.Subscribe(s.topic, func(ctx context.Context, _ *kgo.Record) error { return sv.handle(ctx) }))
		check(t, l.Start(t.Context(), kgo.SeedBrokers(s.address)))
		stop = l.Close
	} else {
		o := listener.Options{Key: sv.key, Fingerprint: sv.fingerprint, Logger: log}
		var l listener.Listener
		if sv.ordered {
			l, err = listener.NewDedupOrderlyListener(s.topic, records, o)
		} else {
			l, err = listener.NewDedupConcurrentListener(s.topic, records, o)
		}
		check(t, err)
		push, err := l.NewPushConsumer(consumer.WithNameServer([]string{s.address}),
			consumer.WithNamespace(c.RocketMQ.Namespace))
		check(t, err)
		handle := func(ctx context.Context, _ *primitive.MessageExt) error { return sv.handle(ctx) }
		check(t, push.Subscribe(s.topic, listener.Tags(), l.Each(handle)))
		check(t, l.Start(t.Context()))
		stop = l.Close
	}
	t.Cleanup(func() { check(t, stop()) })
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// addresses returns the flags and the variables that an operator without a file takes from the fixture's file: the
// group, the addresses, the prefix or table, and the account.
func (s fixture) addresses(t *testing.T) (flags, env []string) {
	t.Helper()
	c, _ := config.Load(s.file) // Some files have only a store.
	add := func(when bool, name, value string) {
		if when && value != "" {
			flags = append(flags, "--"+name, value)
		}
	}
	add(true, "group", c.Group())
	add(true, "namespace", c.RocketMQ.Namespace)
	add(true, "name-server", strings.Join(c.RocketMQ.NameServers, ","))
	add(true, "kafka", strings.Join(c.Kafka.Brokers, ","))
	st := c.Store
	add(st.Uses("redis"), "redis", strings.Join(st.Redis.Addrs, ","))
	add(st.Type == "redis", "prefix", st.Redis.Prefix)
	add(st.Uses("mysql"), "mysql", fmt.Sprintf("%s@tcp(%s)/%s", st.MySQL.Username, st.MySQL.Address, st.MySQL.Database))
	add(st.Uses("mysql"), "table", st.MySQL.Table)
	add(st.Uses("postgres"), "postgres", st.Postgres.DSN.Reveal())
	add(st.Uses("postgres"), "table", st.Postgres.Table)
	add(st.Uses("sqlite"), "sqlite", st.SQLite.File)
	return flags, []string{
		"DEDUP_ROCKETMQ_ACCESS_KEY=" + c.RocketMQ.AccessKey, "DEDUP_ROCKETMQ_SECRET_KEY=" + c.RocketMQ.SecretKey.Reveal(),
	}
}

// onCall runs commands with fixed flags and variables.
type onCall struct {
	t          *testing.T
	flags, env []string
}

// withoutFile returns an operator who knows only the group and the addresses of a fixture.
func (s fixture) withoutFile(t *testing.T) onCall {
	flags, env := s.addresses(t)
	return onCall{t, flags, env}
}

func (s fixture) withFile(t *testing.T) onCall { return onCall{t: t, flags: []string{"-c", s.file}} }

// run returns the output of a command, with its exit code in the last line. The line's own flags come last.
func (o onCall) run(line string) string {
	words := strings.Fields(line)
	flags := slices.Clone(o.flags)
	for _, word := range words { // A flag in the line replaces ours, because the tool rejects two values.
		if i := slices.Index(flags, word); i >= 0 && strings.HasPrefix(word, "--") {
			flags = slices.Delete(flags, i, i+2)
		}
	}
	p := prepare(slices.Concat(words[:1], flags, words[1:]))
	p.Env = append(p.Environ(), o.env...)
	p.Stderr = &p.stdout
	_ = p.Run() // The exit code is read from the state.
	p.wantNoRiskyCommand(o.t)
	return fmt.Sprintf("%sexit code %d", &p.stdout, p.ProcessState.ExitCode())
}

// says runs a command once, and wants an exit code and patterns in its output.
func (o onCall) says(line string, code int, patterns ...string) string {
	o.t.Helper()
	out := o.run(line)
	o.t.Logf("$ dedupctl %s\n%s", line, out)
	matches(o.t, out, append(patterns, fmt.Sprintf("exit code %d$", code))...)
	return out
}

// awaits repeats a command until it prints the patterns.
func (o onCall) awaits(line string, patterns ...string) string {
	o.t.Helper()
	return shows(o.t, func() string { return o.run(line) }, patterns...)
}

// awaitsDeadLetters waits until n dead letters are listed with their position in the dead-letter queue.
func (o onCall) awaitsDeadLetters(n int) {
	o.t.Helper()
	o.awaits("stuck -o json", fmt.Sprintf(`("topic":"%%DLQ%%".*){%d}`, n))
}
