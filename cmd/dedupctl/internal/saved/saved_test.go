package saved_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/saved"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// known has, for each option that the tool must know, a value that is not the default, and how the tool then reads that
// setting. An option of a topic or a policy is tried for all topics, and for a single one.
var known = map[string]struct {
	value any
	read  func(config.Config, config.Topic) any
	want  any
}{
	"Key":           {key.JSON("no"), func(_ config.Config, t config.Topic) any { return t.Key }, "json:no"},
	"Fingerprint":   {key.JSON("sum"), func(_ config.Config, t config.Topic) any { return t.Fingerprint }, "json:sum"},
	"KeyWithoutTag": {true, func(_ config.Config, t config.Topic) any { return t.KeyWithoutTag }, true},
	"MissingKey":    {key.MissingRetry, func(_ config.Config, t config.Topic) any { return t.MissingKey }, "retry"},
	"Application":   {"shop", func(c config.Config, _ config.Topic) any { return c.Application }, nil},

	"Lease":            {20 * time.Second, func(c config.Config, t config.Topic) any { return c.PolicyOf(t).Lease }, nil},
	"MaxConsumeTime":   {time.Minute, func(c config.Config, t config.Topic) any { return c.PolicyOf(t).MaxConsumeTime }, nil},
	"Retention":        {72 * time.Hour, func(c config.Config, t config.Topic) any { return c.PolicyOf(t).Retention }, nil},
	"AttemptRetention": {9 * time.Hour, func(c config.Config, t config.Topic) any { return c.PolicyOf(t).AttemptRetention }, nil},
	"MaxAttempts":      {3, func(c config.Config, t config.Topic) any { return c.PolicyOf(t).MaxAttempts }, nil},
	"Mode":             {dedup.Shadow, func(c config.Config, t config.Topic) any { return c.PolicyOf(t).Mode }, nil},
	"OnStoreDown":      {dedup.RetryLater, func(c config.Config, t config.Topic) any { return c.PolicyOf(t).OnStoreDown }, nil},
	"OnConflict":       {dedup.SkipConflict, func(c config.Config, t config.Topic) any { return c.PolicyOf(t).OnConflict }, nil},
	"StoreWait":        {7 * time.Second, func(c config.Config, t config.Topic) any { return c.PolicyOf(t).StoreWait }, nil},
	"BusyWait":         {3 * time.Second, func(c config.Config, t config.Topic) any { return c.PolicyOf(t).BusyWait }, nil},
	"NoErrorText":      {true, func(c config.Config, _ config.Topic) any { return c.Store.NoErrorText }, nil},

	"Namespace":         {"ns", func(c config.Config, _ config.Topic) any { return c.RocketMQ.Namespace }, nil},
	"MaxReconsumeTimes": {int32(9), func(c config.Config, _ config.Topic) any { return c.RocketMQ.MaxReconsumeTimes }, 9},
	"ConsumeTimeout":    {time.Hour, func(c config.Config, _ config.Topic) any { return c.RocketMQ.ConsumeTimeout }, nil},
	"BatchSize":         {8, func(c config.Config, _ config.Topic) any { return c.RocketMQ.ConsumeMessageBatchMaxSize }, nil},
	"BatchParallel":     {4, func(c config.Config, _ config.Topic) any { return c.RocketMQ.BatchParallel }, nil},
	"DelayLevels": {
		[]time.Duration{time.Minute, time.Hour}, func(c config.Config, _ config.Topic) any { return c.RocketMQ.DelayLevels }, nil,
	},

	"Order":           {kafkalistener.OrderNone, func(c config.Config, _ config.Topic) any { return c.Kafka.Order }, "none"},
	"Retries":         {[]time.Duration{}, func(c config.Config, _ config.Topic) any { return c.Kafka.Retries }, nil},
	"RetryTopic":      {"again", func(c config.Config, _ config.Topic) any { return c.Kafka.RetryTopic }, nil},
	"DeadLetterTopic": {"failed", func(c config.Config, _ config.Topic) any { return c.Kafka.DeadLetterTopic }, nil},
}

// noConcern has the reason why the tool need not know an option. A name with a prefix applies to one listener only.
var noConcern = map[string]string{
	"Name":         "it identifies the topic under test",
	"SameKeyAs":    "it only lets a consumer start; keys are computed with Key",
	"Verifier":     "the consumer asks it when a replay arrives",
	"Decompress":   "the tool has decoders of its own for all codecs of RocketMQ",
	"Logger":       "it affects only the log",
	"Observer":     "it affects only metrics and traces",
	"Gaugers":      "their numbers are in the consumers' reports",
	"CallTimeout":  "the tool has its own time limits",
	"DrainTimeout": "it affects only how a consumer stops",
	"PauseAfter":   "the consumers' reports show which topics are paused",
	"NoSweep":      "the consumers' reports show whether a sweeper runs",
	"Sweep":        "the consumers' reports show whether the sweeper keeps up",
	"Parallel":     "it affects only the speed",
	"Window":       "it affects only the speed",
	"BufferMB":     "it affects only the speed",

	"anylistener.Retries":         "the tool neither reads nor sends the messages of another client",
	"kafkalistener.KeyWithoutTag": "it is rejected, because Kafka has no tags",
}

// starter starts a listener with options of its own type, and returns the function that stops it.
type starter func(t *testing.T, s store.Store, options any) (stop func() error)

type hiddenConsumer struct{}

func (hiddenConsumer) Shutdown() error { return nil }

func startRocketMQ(t *testing.T, s store.Store, options any) func() error {
	l, err := listener.NewDedupConcurrentListener("billing", s, options.(listener.Options))
	check(t, err)
	check(t, l.Attach(t.Context(), hiddenConsumer{}))
	return l.Close
}

func startKafka(t *testing.T, s store.Store, options any) func() error {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	check(t, err)
	t.Cleanup(cluster.Close)
	l, err := kafkalistener.New("billing", s, options.(kafkalistener.Options))
	check(t, err)
	check(t, l.Subscribe("orders", func(context.Context, *kgo.Record) error { return nil }))
	check(t, l.Start(t.Context(), kgo.SeedBrokers(cluster.ListenAddrs()...)))
	return l.Close
}

func startAny(t *testing.T, s store.Store, options any) func() error {
	o := options.(anylistener.Options)
	if o.Key == nil {
		o.Key = key.Keys()
	}
	l, err := anylistener.New("billing", s, func(context.Context, anylistener.Message, error) error { return nil }, o)
	check(t, err)
	check(t, l.Start(t.Context(), nil))
	return l.Close
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fill sets each option in a struct to its value in known, and returns the names of those that it has set. It fails the
// test for an option that neither table has. With inTopic, the options that a topic can have are set only there.
func fill(t *testing.T, listener string, options reflect.Value, inTopic bool) (names []string) {
	for field, value := range options.Fields() {
		_, ofTopic := reflect.TypeFor[key.Topic]().FieldByName(field.Name)
		switch {
		case !field.IsExported(), noConcern[field.Name] != "", noConcern[listener+"."+field.Name] != "":
		case field.Name == "Topics" && inTopic:
			topic := key.Topic{Name: "orders"}
			names = append(names, fill(t, listener, reflect.ValueOf(&topic).Elem(), false)...)
			value.Set(reflect.ValueOf([]key.Topic{topic}))
		case field.Name == "Topics", ofTopic && inTopic:
		case field.Type.Kind() == reflect.Struct:
			names = append(names, fill(t, listener, value, false)...)
		case known[field.Name].read == nil:
			t.Errorf("%s has the new option %s: let consumers save it for the tool and add it to known, "+
				"or say in noConcern why the tool need not know it", options.Type(), field.Name)
		default:
			value.Set(reflect.ValueOf(known[field.Name].value))
			names = append(names, field.Name)
		}
	}
	return names
}

// learn starts a listener, and returns the configuration that the tool builds from its saved settings.
func learn(t *testing.T, start starter, options any) (config.Config, map[string]saved.Functions) {
	records, err := memstore.New(memstore.Options{})
	check(t, err)
	stop := start(t, records, options)
	defer func() { check(t, stop()) }()
	var groups []status.Group
	wait.Until(t, "the settings are saved", func() bool {
		groups, err = status.ReadGroups(t.Context(), records, status.GroupName{}, "")
		return err == nil && len(groups) == 1 && len(groups[0].Versions) == 1
	})
	c, err := saved.ApplyToStore(config.Default(), groups[0].Versions)
	check(t, err)
	c, functions, err := saved.Apply(c, groups[0].Versions[0].Settings, []string{"orders"})
	check(t, err)
	return c, functions
}

func TestEveryOptionIsKnownToTheToolOrExempt(t *testing.T) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	for options, start := range map[reflect.Type]starter{
		reflect.TypeFor[listener.Options]():      startRocketMQ,
		reflect.TypeFor[kafkalistener.Options](): startKafka,
		reflect.TypeFor[anylistener.Options]():   startAny,
	} {
		name, _, _ := strings.Cut(options.String(), ".")
		defaults, _ := learn(t, start, reflect.Zero(options).Interface())
		for _, inTopic := range []bool{false, true} {
			o := reflect.New(options).Elem()
			filled := fill(t, name, o, inTopic)
			c, _ := learn(t, start, o.Interface())
			for _, option := range filled {
				k := known[option]
				if k.want == nil {
					k.want = k.value
				}
				if got := k.read(c, c.Topics[0]); !reflect.DeepEqual(got, k.want) {
					t.Errorf("%s, in a topic: %v: the tool takes %s as %v, want %v", name, inTopic, option, got, k.want)
				}
				if reflect.DeepEqual(k.read(defaults, defaults.Topics[0]), k.want) {
					t.Errorf("%s: the value of %s in known is the default, so it proves nothing", name, option)
				}
			}
		}
	}
}

func TestInexpressibleSettingIsShownAsAFunction(t *testing.T) {
	own := key.Func(func(*key.Message) (string, error) { return "1", nil })
	for name, c := range map[string]struct {
		options anylistener.Options
		want    saved.Functions
	}{
		"expressions":            {anylistener.Options{Key: key.Template("v2:{json:no}"), Fingerprint: key.Body()}, saved.Functions{}},
		"a key function":         {anylistener.Options{Key: own}, saved.Functions{Key: true}},
		"a fingerprint function": {anylistener.Options{Fingerprint: own}, saved.Functions{Fingerprint: true}},
		"a path with braces":     {anylistener.Options{Key: key.JSON("{a,b}.a")}, saved.Functions{Key: true}},
	} {
		if _, functions := learn(t, startAny, c.options); functions["orders"] != c.want {
			t.Errorf("%s: got %+v, want %+v", name, functions["orders"], c.want)
		}
	}
}

func TestExpressionThatOnlyAnOlderConsumerAcceptsIsShownAsAFunction(t *testing.T) {
	s := status.Settings{Topics: map[string]status.Values{
		"orders": {"key": "{json:shop}/json:no", "fingerprint": "json:$.amount"},
	}}
	c, functions, err := saved.Apply(config.Config{}, s, nil)
	check(t, err)
	if got, want := functions["orders"], (saved.Functions{Key: true, Fingerprint: true}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	_, err = key.Parse(c.Topics[0].Key, nil)
	check(t, err)
}

func TestPauseSettingsAreNeitherAppliedNorCompared(t *testing.T) {
	t.Setenv("DEDUP_PAUSE_AFTER", "20")
	t.Setenv("DEDUP_DEFAULTS_RETENTION", "48h")
	given, _ := config.Load("") // It lacks a broker and a store.
	s := status.Settings{
		Values: status.Values{"rocketmq.orderly": "true"},
		Topics: map[string]status.Values{"orders": {status.PauseLimit: "not a duration"}},
	}
	c, _, err := saved.Apply(given, s, nil)
	if given.PauseAfter != 20 || c.PauseAfter != 0 || err != nil {
		t.Errorf("pause_after was %d and is %d (%v), want 20 and 0", given.PauseAfter, c.PauseAfter, err)
	}
	e := saved.Expected(given)
	if got, want := fmt.Sprint(e.Values, e.Topics), "map[] map[*:map[retention:48h0m0s]]"; got != want {
		t.Errorf("the tool compares %s, want %s", got, want)
	}
}

// These are the settings in test/formats/testdata/format-1, whose names and values every later version must understand.
func TestSettingsOfTheFirstVersionAreApplied(t *testing.T) {
	var s status.Settings
	check(t, json.Unmarshal([]byte(`{"group":"billing","application":"billing","broker":"rocketmq",
		"values":{"application":"billing","rocketmq.batch_parallel":"16","rocketmq.consume_message_batch_max_size":"1",
			"rocketmq.consume_timeout":"15m0s","rocketmq.delay_levels":"1s 5s 10s 30s 1m0s 2m0s 3m0s 4m0s 5m0s 6m0s 7m0s 8m0s 9m0s 10m0s 20m0s 30m0s 1h0m0s 2h0m0s",
			"rocketmq.max_reconsume_times":"16","rocketmq.orderly":"false","store.no_error_text":"true","store.type":"memory"},
		"topics":{"orders":{"attempt_retention":"24h0m0s","busy_wait":"0s","fingerprint":"json:amount","key":"json:no",
			"key_without_tag":"false","lease":"30s","max_attempts":"3","max_consume_time":"10m0s","missing_key":"run",
			"mode":"enforce","on_conflict":"dead_letter","on_store_down":"wait","retention":"24h0m0s","store_wait":"1m40s",
			"tags":""}}}`), &s))
	c, _, err := saved.Apply(config.Config{}, s, nil)
	if len(c.Topics) != 1 || err != nil {
		t.Fatalf("got %+v and %v, want one topic", c.Topics, err)
	}
	topic := c.Topics[0]
	got := fmt.Sprint([]any{topic.Name, topic.Key, topic.Fingerprint, topic.MaxAttempts, topic.Retention})
	if want := "[orders json:no json:amount 3 24h0m0s]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
