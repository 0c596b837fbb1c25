package kafka_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
)

type recordPool struct{}

func (recordPool) GetRecords(n int) []kgo.Record { return make([]kgo.Record, n) }
func (recordPool) PutRecords([]kgo.Record)       {}

func TestRunRejectsIneffectiveClientOptions(t *testing.T) {
	t.Parallel()
	type offsets = map[string]map[int32]kgo.Offset
	adjust := func(_ context.Context, o offsets) (offsets, error) { return o, nil }
	callback := func(context.Context, *kgo.Client, map[string][]int32) {}
	for name, c := range map[string]struct {
		option              kgo.Opt
		listener, transform bool // whether they reject it
	}{
		"ConsumerGroup":             {kgo.ConsumerGroup("other"), true, true},
		"ConsumeTopics":             {kgo.ConsumeTopics("other"), true, true},
		"ConsumeRegex":              {kgo.ConsumeRegex(), true, true},
		"ConsumeResetOffset":        {kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), true, true},
		"AdjustFetchOffsetsFn":      {kgo.AdjustFetchOffsetsFn(adjust), true, true},
		"FetchIsolationLevel":       {kgo.FetchIsolationLevel(kgo.ReadUncommitted()), true, true},
		"KeepControlRecords":        {kgo.KeepControlRecords(), true, true},
		"GreedyAutoCommit":          {kgo.GreedyAutoCommit(), true, true},
		"ManualFlushing":            {kgo.ManualFlushing(), true, true},
		"TransactionalID":           {kgo.TransactionalID("other"), true, true},
		"OnPartitionsAssigned":      {kgo.OnPartitionsAssigned(callback), true, true},
		"OnPartitionsRevoked":       {kgo.OnPartitionsRevoked(callback), true, false},
		"OnPartitionsLost":          {kgo.OnPartitionsLost(callback), true, false},
		"DisableAutoCommit":         {kgo.DisableAutoCommit(), true, false},
		"DefaultProduceTopicAlways": {kgo.DefaultProduceTopicAlways(), true, false},
		"ProducerBatchMaxBytes":     {kgo.ProducerBatchMaxBytes(1000), true, false},
		"MaxBufferedBytes":          {kgo.MaxBufferedBytes(1000), true, false},
		"WithPools":                 {kgo.WithPools(recordPool{}), true, false},
		"AutoCommitMarks":           {kgo.AutoCommitMarks(), false, true},
		"BlockRebalanceOnPoll":      {kgo.BlockRebalanceOnPoll(), false, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFakeFixture(t, 1)
				r.kafka = append(r.kafka, kgo.DefaultProduceTopic("other"), kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()))
				for run, want := range map[string]bool{"listener": c.listener, "transform": c.transform} {
					err := r.runBriefly(run, c.option)
					if (err != nil) != want || (want && !strings.Contains(err.Error(), "remove kgo."+name)) {
						t.Errorf("%s: got %v, want a rejection: %v", run, err, want)
					}
				}
			})
		})
	}
	synctest.Test(t, func(t *testing.T) {
		for _, run := range []string{"listener", "transform"} {
			err := newFakeFixture(t, 1).runBriefly(run, kgo.SASL(closingMechanism{plain.Auth{}.AsMechanism()}))
			if err == nil || !strings.Contains(err.Error(), "mechanism PLAIN is a sasl.ClosingMechanism") {
				t.Errorf("%s: got %v, want a rejection of the mechanism", run, err)
			}
		}
	})
	synctest.Test(t, func(t *testing.T) {
		err := newFakeFixture(t, 1).runBriefly("listener", kgo.RequiredAcks(kgo.NoAck()))
		if err == nil || !strings.Contains(err.Error(), "remove kgo.RequiredAcks") {
			t.Errorf("got %v, want a rejection of RequiredAcks", err)
		}
	})
}

// runBriefly runs a "listener" or a "transform" for a second.
func (r *fixture) runBriefly(kind string, option kgo.Opt) error {
	ctx, cancel := context.WithTimeout(r.Context(), time.Second)
	defer cancel()
	return r.runUntil(ctx, kind, option)
}

// runUntil runs a "listener" or a "transform". Both publish a record for each one that they read.
func (r *fixture) runUntil(ctx context.Context, kind string, o ...kgo.Opt) error {
	log := slog.New(slog.DiscardHandler)
	if kind == "transform" {
		return kafkalistener.Transform{
			Group: r.group, ID: r.group, Topics: []string{r.orders}, Logger: log,
			Make: func(context.Context, *kgo.Record) ([]*kgo.Record, error) {
				return []*kgo.Record{{Topic: r.group + "-dead"}}, nil
			},
		}.Run(ctx, append(r.kafka, o...)...)
	}
	options := kafkalistener.Options{DrainTimeout: time.Second, Guard: dedup.Options{Logger: log}}
	l, err := kafkalistener.New(r.group, r.store, options)
	r.must(err)
	r.must(l.Subscribe(r.orders, func(context.Context, *kgo.Record) error { return dedup.Permanent(errTry) }))
	return l.Run(ctx, append(r.kafka, o...)...)
}

func TestClientOptionsReplaceOurDefaultsAndMayRepeatOurSettings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		plain := r.kafka
		r.kafka = append(r.kafka, kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.ConsumerGroup(r.group), kgo.ConsumeTopics(r.orders), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		r.start(kafkalistener.Options{}, func(context.Context, *kgo.Record) error { return dedup.Permanent(errTry) })
		r.kafka = plain
		r.send(strings.Repeat("a", 1000))
		if got := r.read(r.group+"-dead", 1)[0].Attrs.CompressionType(); got != 0 {
			t.Errorf("got the compression %d, want none", got)
		}
	})
}

// clientCounter is like the metrics hook kprom, which panics if two clients use it concurrently.
type clientCounter struct {
	t    *testing.T
	open int
}

func (c *clientCounter) OnClientClosed(*kgo.Client) { c.open-- }

func (c *clientCounter) OnNewClient(*kgo.Client) {
	c.open++
	if c.open > 1 {
		c.t.Error("two clients share the hook")
	}
}

func TestAHookServesOneClientAtATime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		r.send("a")
		hook := kgo.WithHooks(&clientCounter{t: t})
		r.must(r.runBriefly("listener", hook))
		client, err := kgo.NewClient(append(r.kafka, hook)...)
		r.must(err)
		defer client.Close()
		l, err := kafkalistener.New(r.group, r.store, kafkalistener.Options{Key: body})
		r.must(err)
		_, err = r.readAll(l.Broker(client))
		if err == nil || !strings.Contains(err.Error(), "a client without") {
			t.Errorf("got %v, want a rejection of the hook", err)
		}
	})
}

type closingMechanism struct{ sasl.Mechanism }

func (closingMechanism) Close() {}
