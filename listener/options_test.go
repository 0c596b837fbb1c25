package listener_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestAllBadOptionsAreReportedTogether(t *testing.T) {
	_, err := listener.NewDedupConcurrentListener("", nil, listener.Options{
		MaxReconsumeTimes: -2, ConsumeTimeout: -1, BatchSize: 2000, BatchParallel: -1,
		DelayLevels: []time.Duration{0}, Policy: dedup.Policy{Lease: -1},
		Topics: []key.Topic{{}, {Name: "a", Policy: dedup.Policy{Retention: -1}}, {Name: "a"}},
	})
	if err == nil {
		t.Fatal("accepted")
	}
	for _, part := range []string{
		"consumer group must not be empty", "store is nil", "MaxReconsumeTimes is -2",
		"ConsumeTimeout is -1ns", "BatchSize is 2000", "BatchParallel is -1", "DelayLevels[0] is 0s",
		"Options.Policy: store: invalid argument: Policy.Lease", "Topics[0].Name is empty",
		"Topics[1] (a): Policy: store: invalid argument: Policy.Retention", `Topics[2] (a): Name is "a": duplicate topic`,
	} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("the error does not say %q:\n%v", part, err)
		}
	}
	_, err = listener.NewDedupConcurrentListener("g", nil, listener.Options{DelayLevels: []time.Duration{}})
	if err == nil || !strings.Contains(err.Error(), "DelayLevels: must not be empty") {
		t.Errorf("no delay levels: got %v", err)
	}
}

func TestKeysThatNoMessageCanHaveAreRejected(t *testing.T) {
	mem := newFixture(t, listener.Options{}).store
	_, err := listener.NewDedupConcurrentListener("g", mem, listener.Options{
		Key: key.Property(""),
		Topics: []key.Topic{
			{Name: "orders", Key: key.JSON("")},
			{Name: "refunds", Key: key.Func(func(*key.Message) (string, error) {
				t.Error("a key function was called without a message")
				return "", errBoom
			})},
			{Name: "shipments", Key: key.JSON("no")},
		},
	})
	want := "listener: Options.Key: key.Property: the property name must not be empty\n" +
		"listener: Options.Topics[0] (orders): Key: key.JSON: a path is required, such as order.no"
	if err == nil || err.Error() != want {
		t.Errorf("got\n%v\nwant\n%s", err, want)
	}
}

func TestTopicIsValidatedWithInheritedSettings(t *testing.T) {
	mem := newFixture(t, listener.Options{}).store
	_, err := listener.NewDedupConcurrentListener("g", mem, listener.Options{
		Policy: dedup.Policy{MaxConsumeTime: time.Minute}, // each is sound alone
		Topics: []key.Topic{{Name: "slow", Policy: dedup.Policy{Lease: time.Hour}}},
	})
	if err == nil || !strings.Contains(err.Error(), "(slow): Policy: store: invalid argument: Policy.Lease is ") {
		t.Errorf("got %v, want the contradiction: every message of the topic would be deferred", err)
	}
	_, err = listener.NewDedupConcurrentListener("g", mem, listener.Options{
		Policy: dedup.Policy{MaxConsumeTime: 2 * time.Hour}, Logger: quiet(),
		Topics: []key.Topic{{Name: "slow", Policy: dedup.Policy{Lease: time.Hour}}},
	})
	if err != nil {
		t.Errorf("got %v, want a sound listener", err)
	}
}

func TestDefaultsHaveNoConflicts(t *testing.T) {
	for name, o := range map[string]listener.Options{
		"all":              {},
		"a short timeout":  {ConsumeTimeout: 80 * time.Second},
		"a single retry":   {MaxReconsumeTimes: 1},
		"records for good": {Policy: dedup.Policy{Retention: store.MaxDuration, AttemptRetention: store.MaxDuration}},
	} {
		o.Key = listener.DefaultKey()
		o.Logger = quiet()
		if _, err := listener.NewDedupConcurrentListener("g", busy{}, o); err != nil {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if got := (listener.Options{Key: listener.DefaultKey()}).Warnings(); len(got) != 0 {
		t.Errorf("got %v", got)
	}
}

func TestSettingsThatLoseOrRepeatMessagesAreRejected(t *testing.T) {
	fits := func() listener.Options { // everything touches, nothing is over
		return listener.Options{
			Key: key.MessageID(), MaxReconsumeTimes: 2, DelayLevels: []time.Duration{2 * time.Minute},
			ConsumeTimeout: time.Minute, Policy: dedup.Policy{
				Lease: 30*time.Second - 1, MaxConsumeTime: time.Minute - 1, Retention: 2*time.Minute + 1,
				AttemptRetention: 150*time.Second - 1, OnStoreDown: dedup.RetryLater,
			},
		}
	}
	for name, c := range map[string]struct {
		change func(*listener.Options)
		want   string
		fatal  bool
	}{
		"nothing is over": {func(*listener.Options) {}, "", false},
		"a lease below all retries": {func(o *listener.Options) {
			o.MaxReconsumeTimes = 1
			o.DelayLevels = []time.Duration{time.Minute}
		}, "shorten MaxConsumeTime or raise MaxReconsumeTimes", false},
		"a lease as long as all retries": {func(o *listener.Options) {
			o.MaxReconsumeTimes = 1
			o.Policy.Lease++
		}, "Options.Policy.Lease is 30s: a crashed consumer's lease can outlast all retries (30s)", true},
		"keep": {func(o *listener.Options) { o.Policy.Retention-- }, "raise Retention", true},
		"keep of a topic": {func(o *listener.Options) {
			o.Topics = []key.Topic{{Name: "orders", Policy: dedup.Policy{Retention: time.Second}}}
		}, "Options.Topics[0] (orders): Policy.Retention is 1s", true},
		"attempt retention": {func(o *listener.Options) { o.Policy.AttemptRetention-- }, "AttemptRetention", true},
		"max consume":       {func(o *listener.Options) { o.Policy.MaxConsumeTime++ }, "shorten MaxConsumeTime", false},
		"a callback and its busy wait": {func(o *listener.Options) {
			o.Policy.MaxConsumeTime = 50 * time.Second
			o.Policy.BusyWait = 10 * time.Second
		}, "shorten BusyWait", false},
		"time to wait": {func(o *listener.Options) {
			o.Policy.MaxConsumeTime = 50 * time.Second
			o.Policy.BusyWait = 10*time.Second - 1
		}, "", false},
		"no time to hold": {func(o *listener.Options) {
			o.Policy.OnStoreDown = dedup.WaitForStore
			o.Policy.MaxConsumeTime = 50 * time.Second
			o.ConsumeTimeout = 80 * time.Second
		}, "leave no time to wait for the store", false},
		"no time to hold, because of the wait": {func(o *listener.Options) {
			o.Policy.OnStoreDown = dedup.WaitForStore
			o.Policy.MaxConsumeTime = 50 * time.Second
			o.Policy.BusyWait = 1
			o.ConsumeTimeout = 80*time.Second + time.Millisecond - 1
		}, "leave no time to wait for the store", false},
		"time to hold": {func(o *listener.Options) {
			o.Policy.OnStoreDown = dedup.WaitForStore
			o.Policy.MaxConsumeTime = 50 * time.Second
			o.ConsumeTimeout = 80*time.Second + time.Millisecond - 1
		}, "", false},
	} {
		o := fits()
		c.change(&o)
		o.Logger = quiet()
		_, err := listener.NewDedupConcurrentListener("g", busy{}, o)
		got := strings.Join(o.ClientConsumerWarnings(), "\n")
		if c.fatal && err != nil {
			got = err.Error()
		}
		if c.fatal != (err != nil) || (c.want == "" && got != "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, error %v; want %q", name, got, err, c.want)
		}
	}
}

func TestBadSettingsOfTheEngineAreRejected(t *testing.T) {
	o := listener.Options{Guard: dedup.Options{CallTimeout: -1}}
	if l, err := listener.NewDedupConcurrentListener("g", busy{}, o); l != nil || err == nil ||
		!strings.Contains(err.Error(), "CallTimeout") {
		t.Errorf("got %v, want it to name CallTimeout", err)
	}
}

func TestWithoutALoggerTheDefaultOneWarns(t *testing.T) {
	var lines strings.Builder
	before := slog.Default()
	slog.SetDefault(slog.New(slog.NewTextHandler(&lines, nil)))
	defer slog.SetDefault(before)
	if _, err := listener.NewDedupConcurrentListener("g", busy{}, listener.Options{}); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(lines.String(), "Key is not set") {
		t.Errorf("got %q", lines.String())
	}
}

func TestANilCallbackAcknowledgesNothing(t *testing.T) {
	r := newFixture(t, listener.Options{})
	want(t, r.Each(nil), retry, 0, orders("1")...)
	want(t, r.Wrap(nil), retry, 0, orders("1")...)
	if err := consumerOf(t, r, unstarted()...).Subscribe("orders", consumer.MessageSelector{}, r.Each(nil)); err == nil {
		t.Error("a nil handler was subscribed")
	}
	want(t, r.Each(func(context.Context, *primitive.MessageExt) error { return nil }), retry, 0)
	if len(r.events) != 0 {
		t.Errorf("events: got %v, want none: nothing was delivered", r.events)
	}
}

func TestMissingOrUnsafeKeyIsReportedAtStart(t *testing.T) {
	keyed := key.Topic{Name: "orders", Key: key.Keys()}
	for name, c := range map[string]struct {
		options listener.Options
		want    string
	}{
		"nothing chosen":      {listener.Options{}, "all topics: Key is not set"},
		"one topic forgotten": {listener.Options{Topics: []key.Topic{keyed, {Name: "refunds"}}}, "topic refunds: Key is not set"},
		"every topic chosen":  {listener.Options{Topics: []key.Topic{keyed}}, ""},
		"chosen for all":      {listener.Options{Key: listener.DefaultKey()}, ""},
		"the message ID":      {listener.Options{Key: key.MessageID()}, "a Java producer sends batches"},
		"the ID in braces":    {listener.Options{Key: key.Template("{message_id}")}, "a Java producer sends batches"},
		"the ID and a tag":    {listener.Options{Key: key.Template("v2:{tag}/{message_id}")}, "a Java producer sends"},
		"one topic's ID":      {listener.Options{Topics: []key.Topic{{Name: "orders", Key: key.MessageID()}}}, "a Java producer"},
	} {
		var log strings.Builder
		c.options.Logger = slog.New(slog.NewTextHandler(&log, nil))
		if _, err := listener.NewDedupConcurrentListener("g", busy{}, c.options); err != nil {
			t.Fatal(err)
		}
		got := log.String()
		if (c.want == "" && got != "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestKeylessMessagesAreReportedOncePerTopic(t *testing.T) {
	var lines strings.Builder
	mem, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	l, err := listener.NewDedupConcurrentListener("billing", mem, listener.Options{
		Topics: []key.Topic{{Name: "orders", Key: key.JSON("no")}},
		Logger: slog.New(slog.NewTextHandler(&lines, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	cb := l.Each(func(context.Context, *primitive.MessageExt) error { return nil })
	for _, topic := range []string{"orders", "orders", "oders", "oders"} {
		m := delivered(topic, "1", 0)
		m.Body = []byte(`{"number":1}`)
		consume(t, cb, m)
	}
	for text, want := range map[string]int{"has no business key": 1, "is not in Options.Topics": 1, "topic=oders": 1} {
		if got := strings.Count(lines.String(), text); got != want {
			t.Errorf("%q: got %d times, want %d\n%s", text, got, want, &lines)
		}
	}
}
