package listener_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestKeysSeparateTopicsTagsAndApplications(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{Namespace: "NS1"})
		cb := r.Each(r.handler())
		tagged := delivered("orders", "1", 0)
		tagged.WithTag("eu")
		spaced := delivered("NS1%orders", "1", 0)
		late := delivered("%RETRY%billing", "1", 1)
		late.WithProperty(primitive.PropertyRetryTopic, "NS1%orders")
		for _, m := range []*primitive.MessageExt{
			delivered("orders", "1", 0), tagged, delivered("refunds", "1", 0), spaced, late,
		} {
			want(t, cb, success, 0, m)
		}
		r.wantRan(t, "1", "1", "1") // the retry topic is no part of a key, the namespace no part of the topic
		if got := r.events[1].Key; got != (store.Key{Application: "NS1%billing", Topic: "orders", Tag: "eu", ID: "1"}) {
			t.Errorf("key: got %+v", got)
		}
	})
}

func TestMissingRunUsesTheDefaultKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		none := key.Func(func(*key.Message) (string, error) { return "", nil })
		r := newFixture(t, listener.Options{Key: none, MissingKey: key.MissingRun})
		cb := r.Each(r.handler())
		for _, id := range []string{"1", "2", "1"} {
			want(t, cb, success, 0, orders(id)...)
		}
		r.wantRan(t, "1", "2")
		if !r.events[0].Fallback {
			t.Error("the event does not report the fallback")
		}
	})
}

func TestAKeyFunctionThatFailsDefersTheMessage(t *testing.T) {
	for name, f := range map[string]*key.Extractor{
		"error": key.Func(func(*key.Message) (string, error) { return "half", errBoom }),
		"panic": key.Func(func(*key.Message) (string, error) { panic("boom") }),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newFixture(t, listener.Options{Topics: []key.Topic{{Name: "orders", Key: f}}})
				cb := r.Each(r.handler())
				want(t, cb, retry, 3, orders("1")...)
				want(t, cb, success, 0, delivered("refunds", "2", 0))
				r.wantRan(t, "2")
				if e := r.events[0]; e.Outcome != dedup.Deferred || !errors.Is(e.Err, listener.ErrKey) {
					t.Errorf("event: got %+v", e)
				}
			})
		})
	}
}

// shared are records that the Java original reads and writes, too.
type shared struct{ store.Store }

func (shared) Traits() store.Traits { return store.Traits{SharesWithJava: true} }

func TestJavaCompatibleKeyOmitsNamespace(t *testing.T) {
	r := newFixtureOn(t, listener.Options{Namespace: "NS1"}, func(mem *memstore.Store) store.Store { return shared{mem} })
	want(t, r.Each(r.handler()), success, 0, delivered("NS1%orders", "1", 0))
	if got := r.events[0].Key; got != (store.Key{Application: "billing", Topic: "orders", ID: "1"}) {
		t.Errorf("got %+v, want the key of the original", got)
	}
}

func TestPossiblySharedApplicationLogsWarning(t *testing.T) {
	mem, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		application string
		records     store.Store
		warned      bool
	}{
		"none":                       {"", mem, false},
		"the group":                  {"billing", mem, false},
		"a name of its own":          {"shop", mem, true},
		"that of the Java consumers": {"shop", shared{mem}, false},
	} {
		var lines bytes.Buffer
		_, err := listener.NewDedupConcurrentListener("billing", c.records, listener.Options{
			Application: c.application, Key: key.Keys(),
			Logger: slog.New(slog.NewTextHandler(&lines, nil)),
		})
		if got := strings.Contains(lines.String(), "skip each other's messages"); got != c.warned || err != nil {
			t.Errorf("%s: got %q, %v, want a warning: %t", name, lines.String(), err, c.warned)
		}
	}
}

func TestConsumerWithoutOurOptionsWarnsOnce(t *testing.T) {
	var lines bytes.Buffer
	r := newFixture(t, listener.Options{Logger: slog.New(slog.NewTextHandler(&lines, nil))})
	cb := r.Each(r.handler())
	consumeFor(t, "billing", cb, orders("1")...)
	consumeFor(t, "billing", cb, orders("2")...)
	if strings.Count(lines.String(), "may silently skip messages") != 1 {
		t.Errorf("got %q, want one warning", lines.String())
	}
}

func TestUnwrappedCallbackAlongsideBatchesLogsWarning(t *testing.T) {
	for _, wrapped := range []bool{false, true} {
		var lines bytes.Buffer
		r := newFixture(t, listener.Options{BatchSize: 8, Logger: slog.New(slog.NewTextHandler(&lines, nil))})
		c := newPushConsumer(t, unstarted(consumer.WithConsumeMessageBatchMaxSize(8))...)
		refunds := func(context.Context, ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			return consumer.ConsumeSuccess, nil
		}
		if wrapped {
			refunds = r.Wrap(refunds)
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		err := errors.Join(c.Subscribe("orders", listener.Tags(), r.Each(r.handler())), c.Subscribe("refunds", listener.Tags(), refunds))
		_ = r.Attach(ended, c) // The warning comes before the start is canceled.
		if err != nil || strings.Contains(lines.String(), "more topics") == wrapped {
			t.Errorf("wrapped: %v: got %v and the log %q", wrapped, err, lines.String())
		}
	}
}
