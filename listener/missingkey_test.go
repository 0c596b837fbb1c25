package listener_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestKeylessMessageFollowsItsTopicPolicy(t *testing.T) {
	const deadLettered = -1
	for _, c := range []struct {
		name, body string
		missing    key.Missing
		retries    int32
		want       consumer.ConsumeResult
		level      int
	}{
		{"it is sent back by default", `{}`, 0, 0, retry, 3},
		{"it runs under the default key", `{}`, key.MissingRun, 0, success, 0},
		{"it is sent back", `{}`, key.MissingRetry, 0, retry, 3},
		{"it is dead-lettered after all retries", `{}`, key.MissingRetry, 16, retry, deadLettered},
		{"it is dead-lettered immediately", `{}`, key.MissingDeadLetter, 0, retry, deadLettered},
		{"a key that fails never runs", `no JSON`, key.MissingRun, 0, retry, 3},
		{"a key that fails is dead-lettered immediately", `no JSON`, key.MissingDeadLetter, 0, retry, deadLettered},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newFixture(t, listener.Options{Topics: []key.Topic{
				{Name: "orders", Key: key.JSON("order.nr"), MissingKey: c.missing},
			}})
			m := delivered("orders", "1", c.retries)
			m.Body = []byte(c.body)
			want(t, r.Each(r.handler()), c.want, c.level, m)
			e := r.events[0]
			if ran := len(r.ran) > 0; ran != (c.want == success) || ran != e.Fallback || ran == errors.Is(e.Err, listener.ErrKey) {
				t.Errorf("got %d runs and the event %+v", len(r.ran), e)
			}
			if c.level == deadLettered {
				for _, part := range []string{"topic orders", "json:order.nr", "not run", "correct the topic's Key"} {
					if !strings.Contains(e.Err.Error(), part) {
						t.Errorf("the error does not say %q: %v", part, e.Err)
					}
				}
			}
		})
	}
}

func TestADeadLetterThatNeverRanIsAnErrorInTheLog(t *testing.T) {
	var lines strings.Builder
	mem, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	l, err := listener.NewDedupConcurrentListener("billing", mem, listener.Options{
		Key: key.Keys(), MissingKey: key.MissingDeadLetter,
		Logger: slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{Level: slog.LevelError})),
	})
	if err != nil {
		t.Fatal(err)
	}
	cb := l.Each(func(context.Context, *primitive.MessageExt) error { return nil })
	for range 2 {
		m := delivered("orders", "1", 0)
		m.RemoveProperty(primitive.PropertyKeys)
		want(t, cb, retry, -1, m)
	}
	for text, n := range map[string]int{"delivery dead": 0, "dedup: moving a message to": 2, "topic orders: message": 2} {
		if got := strings.Count(lines.String(), text); got != n {
			t.Errorf("got %q %d times, want %d:\n%s", text, got, n, &lines)
		}
	}
}

func TestMissingKeysHaveNames(t *testing.T) {
	for _, k := range []key.Missing{
		0, key.MissingRun, key.MissingRetry, key.MissingDeadLetter,
	} {
		if got, err := key.ParseMissing(k.String()); got != k || err != nil {
			t.Errorf("%v: got %v, %v", k, got, err)
		}
	}
	if got, err := key.ParseMissing("Dead_Letter"); got != key.MissingDeadLetter || err != nil {
		t.Errorf("another letter case: got %v, %v", got, err)
	}
	if _, err := key.ParseMissing("drop"); err == nil || !strings.Contains(err.Error(), "retry, dead_letter or run") {
		t.Errorf("another name: got %v, want those that there are", err)
	}
	mem := newFixture(t, listener.Options{}).store
	_, err := listener.NewDedupConcurrentListener("g", mem, listener.Options{
		MissingKey: 4, Topics: []key.Topic{{Name: "orders", MissingKey: 9}},
	})
	for _, part := range []string{"Options.MissingKey is Missing(4)", "Topics[0] (orders): MissingKey is Missing(9)"} {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("got %v, want %q", err, part)
		}
	}
}

func TestTheTagIsPartOfTheKeyUnlessTheTopicSaysOtherwise(t *testing.T) {
	for without, runs := range map[bool]int{false: 2, true: 1} {
		r := newFixture(t, listener.Options{Topics: []key.Topic{{Name: "orders", KeyWithoutTag: without}}})
		cb := r.Each(r.handler())
		for _, tag := range []string{"paid", "created"} {
			m := delivered("orders", "A-1", 0)
			m.WithTag(tag)
			want(t, cb, success, 0, m)
		}
		if len(r.ran) != runs {
			t.Errorf("KeyWithoutTag %t: got %d runs, want %d", without, len(r.ran), runs)
		}
	}
}

func TestJavaCompatibleKeyKeepsTheTag(t *testing.T) {
	mem := newFixture(t, listener.Options{}).store
	_, err := listener.NewDedupConcurrentListener("g", shared{mem}, listener.Options{
		Topics: []key.Topic{{Name: "orders", KeyWithoutTag: true}},
	})
	if err == nil || !strings.Contains(err.Error(), "Topics[0] (orders): KeyWithoutTag") {
		t.Errorf("got %v, want the field to be rejected", err)
	}
}

func TestDeliveryReturnsTheMessageKey(t *testing.T) {
	r := newFixture(t, listener.Options{Namespace: "NS", Topics: []key.Topic{
		{Name: "orders", Key: key.JSON("no"), KeyWithoutTag: true, MissingKey: key.MissingRun},
		{Name: "strict", Key: key.JSON("no")},
	}})
	m := delivered("NS%orders", "1", 0)
	m.WithTag("paid")
	m.Body = []byte(`{"no":7}`)
	if d, err := core.DeliveryOf(r, m); err != nil || d.Key.String() != "NS%25billing:orders::7" || d.Fallback {
		t.Errorf("got %v, fallback %t, %v", d.Key, d.Fallback, err)
	}
	m.Body = []byte(`{}`)
	if d, err := core.DeliveryOf(r, m); err != nil || !d.Fallback {
		t.Errorf("no key: got %+v, %v, want a fallback", d, err)
	}
	if _, err := core.DeliveryOf(r, delivered("strict", "1", 0)); !errors.Is(err, listener.ErrKey) {
		t.Errorf("no key in a strict topic: got %v", err)
	}
}
