package openkafka_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/openkafka"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func load(t *testing.T, kafka string) config.Config {
	t.Helper()
	file := filepath.Join(t.TempDir(), "consumer.yaml")
	text := "kafka: {" + kafka + "}\nstore: {type: memory}\ntopics: [{name: orders, key: json:no, missing_key: dead_letter}]\n"
	write(t, file, text)
	c, err := config.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestAConfiguredConsumerSignsInAndSkipsDuplicates(t *testing.T) {
	t.Parallel()
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "orders"), kfake.EnableSASL(),
			kfake.Superuser(mechanism, "billing", "secret"))
		if err != nil {
			t.Fatal(err)
		}
		defer cluster.Close()
		names := map[string]string{"PLAIN": "plain", "SCRAM-SHA-256": "scram-sha-256", "SCRAM-SHA-512": "scram-sha-512"}
		file := filepath.Join(t.TempDir(), "password")
		write(t, file, "expired\n")
		c := load(t, fmt.Sprintf("brokers: [%q], group: billing, consume_from: first, "+
			"sasl: {mechanism: %s, username: billing, password_file: %q}", cluster.ListenAddrs()[0], names[mechanism], file))
		records, err := memstore.New(memstore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		l, kafka, err := openkafka.Listener(c, records, openkafka.Options{Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)}})
		if err != nil {
			t.Fatal(err)
		}
		write(t, file, "secret\n") // The password rotates after the options were built.
		runs := make(chan string, 10)
		if err := l.Subscribe("orders", func(_ context.Context, r *kgo.Record) error { runs <- string(r.Value); return nil }); err != nil {
			t.Fatal(err)
		}
		p, err := kgo.NewClient(kafka...)
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		if err := p.Ping(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, no := range []string{"1", "1", "2"} {
			r := &kgo.Record{Topic: "orders", Value: []byte(`{"no":` + no + `}`)}
			if err := p.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- l.Run(ctx, kafka...) }()
		got := map[string]bool{<-runs: true, <-runs: true}
		wait.Until(t, "the duplicate is skipped", func() bool { return l.Stats().Duplicates > 0 })
		stop()
		if err := <-ended; err != nil || len(got) != 2 || len(runs) != 0 || l.Stats().Duplicates != 1 {
			t.Errorf("%s: got the runs %v and %d more, %+v, %v; want two and a duplicate", mechanism, got, len(runs), l.Stats(), err)
		}
	}
}

func TestListenerRejectsUnusableConfig(t *testing.T) {
	t.Parallel()
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var problems config.Problems
	if _, _, err := openkafka.Listener(config.Config{}, records, openkafka.Options{}); !errors.As(err, &problems) {
		t.Errorf("got %v, want the problems of the configuration", err)
	}
	c := load(t, `brokers: ["a:1"], group: billing`)
	if _, _, err := openkafka.Listener(c, records, openkafka.Options{Verifiers: map[string]dedup.Verifier{"refunds": nil}}); err == nil {
		t.Error("it takes a Verifier for a topic that is not configured")
	}
}

func TestTheEnvironmentGivesAStaticMemberItsID(t *testing.T) {
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"", "billing-0"} {
		t.Setenv("DEDUP_KAFKA_INSTANCE_ID", id)
		_, kafka, err := openkafka.Listener(load(t, `brokers: ["a:1"], group: billing`), records, openkafka.Options{})
		if err != nil {
			t.Fatal(err)
		}
		client, err := kgo.NewClient(kafka...)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if got := client.OptValues(kgo.InstanceID); got[0] != id || got[1] != (id != "") {
			t.Errorf("got the instance ID %v, want %q", got, id)
		}
	}
}
