package listener

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestBrokerKeyFunctionsThatFailLoseNothing(t *testing.T) {
	onRmqtest(t, func(t *testing.T, on brokerKind) {
		s := newEnv(t, on, 1)
		own := key.Func(func(m *key.Message) (string, error) {
			switch first := m.Source.(*primitive.MessageExt).ReconsumeTimes == 0; {
			case string(m.Body) == "no key":
				return "", nil
			case string(m.Body) == "never", string(m.Body) == "error" && first:
				return "", errBoom
			case string(m.Body) == "panic" && first:
				panic("boom")
			}
			return m.Keys, nil
		})
		s.join(listener.Options{Key: own, MissingKey: key.MissingRun, MaxReconsumeTimes: 1}, succeed)
		s.send("error", "panic", "no key", "never")
		wait.Until(t, "three are done", func() bool { return s.count(acknowledged) >= 3 })
		wait.Until(t, "the fourth is a dead letter", func() bool { return s.dead() > 0 })
		s.wantRuns(t, 1, "error", "panic", "no key")
		if runs := s.runs("never"); runs > 0 {
			t.Errorf("a message without a usable key ran %d times", runs)
		}
		// A dead letter is reported after the broker has taken it.
		wait.Until(t, "four failures of the key function are reported", func() bool { return s.count(because(listener.ErrKey)) >= 4 })
		if fallback := s.count(func(e dedup.Event) bool { return e.Fallback }); fallback != 1 {
			t.Errorf("got %d default keys, want 1", fallback)
		}
	})
}

func TestBrokerADamagedRecordDefersItsKeyOnly(t *testing.T) {
	onRmqtest(t, func(t *testing.T, on brokerKind) {
		s := newEnv(t, on, 1)
		client := s.keepRecordsIn(s.needRedis())
		name := func(id string) string {
			return fmt.Sprintf("%s{%v}", s.Prefix, store.Key{Application: s.Group, Topic: s.Topic, ID: id})
		}
		damage := [][]any{
			{"RPUSH", name("foreign"), "x"},
			{"SET", name("corrupt"), "P|half of a record"},
		}
		for _, command := range damage {
			if err := client.Do(t.Context(), command...).Err(); err != nil {
				t.Fatal(err)
			}
		}
		s.join(listener.Options{}, succeed)
		s.send("foreign", "corrupt", "sound")
		wait.Until(t, "the damage is met twice", func() bool { return s.count(because(dedup.ErrCorrupt)) >= 4 })
		wait.Until(t, "the sound one is done", func() bool { return s.count(acknowledged) > 0 }) // pulled after the others
		s.wantRuns(t, 1, "sound")
		if ran := s.count(outcome(dedup.Ran)); ran != 1 {
			t.Errorf("got %d messages that ran, want the sound one alone", ran)
		}
		for _, command := range damage {
			if deleted := client.Del(t.Context(), command[1].(string)).Val(); deleted != 1 {
				t.Errorf("%s was not there any more", command[1])
			}
		}
		wait.Until(t, "the fixed ones run", func() bool { return s.count(outcome(dedup.Ran)) == 3 })
		s.wantRuns(t, 1, "foreign", "corrupt", "sound")
	})
}

func TestBrokerACallbackThatGivesUpStillRunsAfterAMistypedKey(t *testing.T) {
	skipRacyClient(t, "Shutdown")
	onBrokers(t, func(t *testing.T, on brokerKind) {
		s := newEnv(t, on, 1)
		s.Alone = true
		var charges atomic.Int64
		givingUp := func(_ context.Context, msgs ...message) (consumeResult, error) {
			if msgs[0].ReconsumeTimes <= 2 {
				charges.Add(1)
			}
			return success, nil
		}
		subscribe := func(m *member) error { return m.client.Subscribe(s.Topic, listener.Tags(), m.Wrap(givingUp)) }
		s.send("order")
		mistyped := s.joinWith(listener.Options{Key: key.Property("KEYZ")}, subscribe)
		wait.Until(t, "three deferrals", func() bool { return s.count(outcome(dedup.Deferred)) >= 3 })
		s.leave(mistyped)
		s.joinWith(listener.Options{}, subscribe)
		wait.Until(t, "the order is done", func() bool { return s.count(outcome(dedup.Ran)) > 0 })
		if got := charges.Load(); got != 1 {
			t.Errorf("got %d charges, want 1", got)
		}
	})
}
