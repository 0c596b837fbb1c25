package open_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// unusual has no value that is a default of anything.
func unusual() config.Config {
	c := configured()
	c.Application = "billing-app"
	c.RocketMQ.Group = "billing"
	c.RocketMQ.Namespace = "shop"
	c.RocketMQ.InstanceName = "one"
	c.RocketMQ.AccessKey = "AK"
	c.RocketMQ.SecretKey = secret
	c.RocketMQ.ConsumeMessageBatchMaxSize = 70
	c.RocketMQ.ConsumeGoroutines = 3
	c.RocketMQ.BatchParallel = 5
	c.RocketMQ.ConsumeTimeout = 77 * time.Second
	c.RocketMQ.MaxReconsumeTimes = 9
	c.RocketMQ.DelayLevels = []time.Duration{time.Second, time.Minute, time.Hour}
	c.Defaults = config.Policy{Lease: 20 * time.Second, MaxConsumeTime: time.Minute, MaxAttempts: 4, BusyWait: time.Second}
	c.Topics = []config.Topic{
		{Name: "orders", Key: "keys", Tags: "paid || refunded"},
		{Name: "refunds", Lease: 40 * time.Second, MaxAttempts: -1, BusyWait: -1, OnStoreDown: "run"},
	}
	return c
}

// clientOptions returns the client's private options struct for a configuration.
func clientOptions(t *testing.T, c config.Config) reflect.Value {
	records, err := memstore.New(memstore.Options{})
	must(t, err)
	l, err := open.Listener(c, records, open.Options{})
	must(t, err)
	own, err := l.NewPushConsumer(open.ConsumerOptions(c)...)
	must(t, err)
	client := reflect.ValueOf(own).Elem().FieldByName("PushConsumer").Elem()
	option := client.Elem().FieldByName("option")
	return reflect.NewAt(option.Type(), option.Addr().UnsafePointer()).Elem()
}

func TestOneSettingEnablesOrderlyConsumption(t *testing.T) {
	t.Parallel()
	for more, want := range map[string]int32{
		"": math.MaxInt32, ", max_reconsume_times: -1": math.MaxInt32, ", max_reconsume_times: 16": 16,
	} {
		file := filepath.Join(t.TempDir(), "consumer.yaml")
		must(t, os.WriteFile(file, []byte("rocketmq: {name_servers: [127.0.0.1:1], group: b, orderly: true"+more+"}\n"+
			"store: {type: memory}\ntopics: [{name: orders, key: keys}]"), 0o600))
		c, err := config.Load(file)
		must(t, err)
		client := clientOptions(t, c)
		orderly := client.FieldByName("ConsumeOrderly").Bool()
		retries := client.FieldByName("MaxReconsumeTimes").Int()
		if !orderly || retries != int64(want) {
			t.Errorf("%q: got orderly %t with %d retries, want true with %d", more, orderly, retries, want)
		}
	}
}

func TestTheClientGetsTheSettingsOfTheFile(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]config.Config{"defaults": configured(), "all set": unusual()} {
		client := clientOptions(t, c)
		l, err := open.ListenerOptions(c, open.Options{})
		if err != nil {
			t.Fatal(err)
		}
		goroutines := c.RocketMQ.ConsumeGoroutines
		if l.BatchSize == 1 {
			goroutines *= 2 // The additional callbacks only claim early.
		}
		for field, want := range map[string]any{
			"GroupName":                  strings.TrimPrefix(l.Namespace+"%"+c.RocketMQ.Group, "%"),
			"Namespace":                  l.Namespace,
			"MaxReconsumeTimes":          l.MaxReconsumeTimes,
			"ConsumeTimeout":             l.ConsumeTimeout,
			"ConsumeMessageBatchMaxSize": l.BatchSize,
			"FromWhere":                  consumer.ConsumeFromFirstOffset,
			"ConsumeGoroutineNums":       goroutines,
			"ConsumeOrderly":             false,
			"Credentials": primitive.Credentials{
				AccessKey: c.RocketMQ.AccessKey, SecretKey: c.RocketMQ.SecretKey.Reveal(),
			},
		} {
			if got := client.FieldByName(field).Interface(); got != want {
				t.Errorf("%s: %s: got %v, want %v", name, field, got, want)
			}
		}
		pull := client.FieldByName("PullBatchSize").Addr().Interface().(interface{ Load() int32 }).Load()
		if want := int32(max(32, c.RocketMQ.ConsumeMessageBatchMaxSize)); pull != want {
			t.Errorf("%s: PullBatchSize: got %d, want %d", name, pull, want)
		}
		if !slices.Equal(l.DelayLevels, c.RocketMQ.DelayLevels) || l.Application != c.Application {
			t.Errorf("%s: got %v, %s, want %v, %s", name, l.DelayLevels, l.Application, c.RocketMQ.DelayLevels, c.Application)
		}
		if l.BatchParallel != c.RocketMQ.BatchParallel {
			t.Errorf("%s: BatchParallel: got %d, want %d", name, l.BatchParallel, c.RocketMQ.BatchParallel)
		}
	}
}

func TestASelectorMustAgreeWithTheTagsOfTheFile(t *testing.T) {
	t.Parallel()
	const rejected = "topics[1].tags"
	tags := func(expression string) consumer.MessageSelector {
		return consumer.MessageSelector{Expression: expression}
	}
	sql := consumer.MessageSelector{Type: consumer.SQL92, Expression: "amount > 0"}
	for _, row := range []struct {
		file     string
		selector consumer.MessageSelector
		want     string
	}{
		{"a || b", tags(""), "a || b"},
		{"a || b", tags(" * "), "a || b"},
		{"a || b", listener.Tags(), "a || b"},
		{"a || b", tags(" b||a || b||"), "a || b"},
		{"已支付 || a", listener.Tags("a", "已支付"), listener.Tags("已支付", "a").Expression},
		{"已支付 || a", tags("a||已支付"), listener.Tags("已支付", "a").Expression},
		{"a || b", tags("a"), rejected},
		{"a || b", tags("a || b || c"), rejected},
		{"a || b", tags("a || *"), rejected},
		{"a || b", sql, rejected},
		{"a", consumer.MessageSelector{Type: consumer.SQL92, Expression: "a"}, rejected},
		{"", tags("c"), "c"},
		{"*", tags("c"), "c"},
		{"*", sql, sql.Expression},
	} {
		c := unusual()
		c.RocketMQ.InstanceName = ""
		c.Topics[1].Tags = row.file
		records, err := memstore.New(memstore.Options{})
		must(t, err)
		l, err := open.Listener(c, records, open.Options{})
		must(t, err)
		p, err := open.PushConsumer(c, l)
		must(t, err)
		err = p.Subscribe("refunds", row.selector, l.Each(func(context.Context, *primitive.MessageExt) error { return nil }))
		got, _, _ := strings.Cut(fmt.Sprint(err), ":")
		if err == nil {
			got = onlyExpression(p)
		}
		if got != row.want {
			t.Errorf("tags %q with %v: got %q, want %q", row.file, row.selector, got, row.want)
		}
	}
}

// onlyExpression returns the expression of the only subscription of the client's consumer inside p.
func onlyExpression(p rocketmq.PushConsumer) string {
	c := reflect.ValueOf(p)
	for !c.MethodByName("SubscriptionDataList").IsValid() {
		c = c.Elem().FieldByName("PushConsumer").Elem()
	}
	return c.MethodByName("SubscriptionDataList").Call(nil)[0].Index(0).Elem().FieldByName("SubString").String()
}

func TestEveryConsumerHasAnInstanceNameOfItsOwn(t *testing.T) {
	t.Parallel()
	c := configured()
	name := func() string { return clientOptions(t, c).FieldByName("InstanceName").String() }
	if a, b := name(), name(); a == b || a == "DEFAULT" {
		t.Errorf("got %q and %q, want two names", a, b)
	}
	c.RocketMQ.InstanceName = "mine"
	if got := name(); got != "mine" {
		t.Errorf("got %q, want the configured name", got)
	}
}

func TestTopicsKeepTheirPolicies(t *testing.T) {
	t.Parallel()
	l, err := open.ListenerOptions(unusual(), open.Options{})
	if err != nil {
		t.Fatal(err)
	}
	want := []dedup.Policy{
		{Lease: 20 * time.Second, MaxConsumeTime: time.Minute, MaxAttempts: 4, BusyWait: time.Second},
		{Lease: 40 * time.Second, MaxConsumeTime: time.Minute, OnStoreDown: dedup.RunUnprotected}, // no limit
	}
	for i, topic := range l.Topics {
		// As the listener does it: whatever it has for other topics must not show.
		got := topic.Policy.Over(l.Policy).WithDefaults()
		if w := want[i].WithDefaults(); !reflect.DeepEqual(got, w) {
			t.Errorf("%s: got %+v, want %+v", topic.Name, got, w)
		}
	}
}

func TestAVerifierMustBelongToATopic(t *testing.T) {
	t.Parallel()
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	verify := func(context.Context, store.Key) (dedup.Verdict, error) { return dedup.Happened, nil }
	o := open.Options{Verifiers: map[string]dedup.Verifier{"orders": verify}}
	if l, err := open.ListenerOptions(configured(), o); err != nil || l.Topics[0].Policy.Verifier == nil {
		t.Errorf("got %v, want the topic's verifier", err)
	}
	o.Verifiers["oders"] = verify
	if _, err := open.Listener(configured(), records, o); err == nil || !strings.Contains(err.Error(), `"oders"`) {
		t.Errorf("got %v, want an error about the topic that is not there", err)
	}
}

func TestCustomAndItsFunctionNeedEachOther(t *testing.T) {
	t.Parallel()
	type functions = map[string]*key.Extractor
	own := key.Func(func(*key.Message) (string, error) { return "1", nil })
	for name, row := range map[string]struct {
		setting string
		given   functions
		want    string // in the error; "" for none
	}{
		"a function":            {"custom", functions{"orders": own}, ""},
		"alternatives with one": {"custom", functions{"orders": key.FirstOf(key.JSON("id"), own)}, ""},
		"a path with braces":    {"custom", functions{"orders": key.JSON("{a,b}.a")}, ""},
		"no function":           {"custom", nil, "is missing"},
		"a nil entry":           {"custom", functions{"orders": nil}, "is missing"},
		"a nil function":        {"custom", functions{"orders": key.Func(nil)}, "has no function"},
		"the default key":       {"custom", functions{"orders": listener.DefaultKey()}, "is a default key"},
		"a built-in extractor":  {"custom", functions{"orders": key.JSON("no")}, `: "json:no" in the configuration`},
		"built-in alternatives": {"custom", functions{"orders": key.FirstOf(key.JSON("a"), key.JSON("b"))}, "built-in"},
		"another setting":       {"body", functions{"orders": own}, ": custom for this topic"},
		"no setting":            {"", functions{"orders": own}, ": custom for this topic"},
		"an unknown topic":      {"custom", functions{"orders": own, "oders": own}, `"oders" is not in`},
	} {
		for field, o := range map[string]open.Options{"Keys": {Keys: row.given}, "Fingerprints": {Fingerprints: row.given}} {
			c := configured()
			c.Topics[0].Key = row.setting
			if field == "Fingerprints" {
				c.Topics[0] = config.Topic{Name: "orders", Key: "keys", Fingerprint: row.setting}
			}
			must(t, c.Validate())
			l, err := open.ListenerOptions(c, o)
			got := functions{"Keys": l.Topics[0].Key, "Fingerprints": l.Topics[0].Fingerprint}[field]
			text := fmt.Sprint(err)
			switch {
			case row.want == "" && (err != nil || got != row.given["orders"]):
				t.Errorf("%s in %s: got %v, %v; want the function", name, field, got, err)
			case row.want != "" && (!strings.Contains(text, row.want) || !strings.Contains(text, "Options."+field)):
				t.Errorf("%s in %s: got %v, want an error with %q", name, field, err, row.want)
			}
		}
	}
}

func TestEveryFunctionRejectsAnInvalidConfiguration(t *testing.T) {
	t.Parallel()
	c := configured()
	c.RocketMQ.Group = ""
	_, _, errStore := open.Store(t.Context(), c)
	_, errListener := open.Listener(c, nil, open.Options{})
	_, errConsumer := open.PushConsumer(c, nil)
	for name, err := range map[string]error{
		"Store": errStore, "Listener": errListener, "PushConsumer": errConsumer,
	} {
		if problem := (config.Problem{}); !errors.As(err, &problem) || problem.Field != "rocketmq.group" {
			t.Errorf("%s: got %v, want the problem", name, err)
		}
	}
}

func TestUnresolvableNameServerIsReported(t *testing.T) {
	t.Parallel()
	c := configured()
	c.RocketMQ.NameServers = []string{"no-such-host.invalid:9876"}
	records, err := memstore.New(memstore.Options{})
	must(t, err)
	l, err := open.Listener(c, records, open.Options{})
	must(t, err)
	_, err = open.PushConsumer(c, l)
	if err == nil || !strings.HasPrefix(err.Error(), "rocketmq.name_servers: ") ||
		!strings.Contains(err.Error(), "no-such-host.invalid") {
		t.Errorf("got %v, want an error about the name server", err)
	}
}

func TestDeliveryReturnsTheKeyAConsumerWouldUse(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name   string
		change func(*config.Config)
		want   string
	}{
		{"as configured", func(*config.Config) {}, "shop%25app:orders:paid:A1"},
		{"beside the original", func(c *config.Config) {
			c.Store.Redis.JavaCompatible = true
			c.Store.Redis.Prefix = ""
		}, "app:orders:paid:A1"},
		{"without the tag", func(c *config.Config) { c.Topics[0].KeyWithoutTag = true }, "shop%25app:orders::A1"},
		{"no key", func(c *config.Config) {
			c.Topics[0].Key = "json:no"
			c.Topics[0].MissingKey = "dead_letter"
		}, "shop%25app:orders:paid:"},
	} {
		c := configured()
		c.Application = "app"
		c.RocketMQ.Namespace = "shop"
		c.Topics = []config.Topic{{Name: "orders", Key: "keys"}}
		row.change(&c)
		m := &primitive.MessageExt{Message: *primitive.NewMessage("orders", []byte(`{}`)).WithTag("paid").WithKeys([]string{"A1"})}
		client, s, err := connect.NewRedis(c.Store.Redis, store.MaxDuration)
		must(t, err)
		must(t, client.Close()) // Computing a key needs no server.
		l, err := open.Listener(c, s, open.Options{})
		must(t, err)
		d, err := core.DeliveryOf(l, m)
		if d.Key.String() != row.want || errors.Is(err, listener.ErrKey) != (row.name == "no key") {
			t.Errorf("%s: got %v, %v, want %s", row.name, d.Key, err, row.want)
		}
	}
}

func TestTheFileControlsTheBackgroundTasks(t *testing.T) {
	t.Parallel()
	c := configured()
	c.DrainTimeout = time.Minute
	c.PauseAfter = 20
	c.Store.NoErrorText = true
	c.Store.Sweep = config.Sweep{Batch: 7}
	o, err := open.ListenerOptions(c, open.Options{})
	must(t, err)
	if !o.NoSweep || o.DrainTimeout != time.Minute || o.PauseAfter != 20 || o.Sweep.Batch != 7 || !o.Guard.NoErrorText {
		t.Errorf("got %+v, want the settings of the file", o)
	}
}
