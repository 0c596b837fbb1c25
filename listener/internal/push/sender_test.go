package push

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

var discard = slog.New(slog.DiscardHandler)

// recordingSender returns a Sender with a limit of two retries, and a line for each message that it has sent. The
// broker refuses the first few requests.
func recordingSender(refusals int) (*Sender, *[]string) {
	var sent []string
	s := NewSender(rmq.Settings{Group: "billing", Log: discard}, 2, func(retries int32) int { return 3 + int(retries) })
	s.Use(func(ctx context.Context, m *primitive.Message, retries int32) error {
		refusals--
		if refusals >= 0 || ctx.Err() != nil {
			return errors.New("refused")
		}
		sent = append(sent, fmt.Sprintf("%s retries=%d level=%s republished=%s", m.Topic, retries,
			m.GetProperty(primitive.PropertyDelayTimeLevel), m.GetProperty(rmq.RepublishedProperty)))
		return nil
	})
	return s, &sent
}

// retryOf returns a message of a topic as it is pulled from the group's retry topic.
func retryOf(topic string, retries int32) *primitive.MessageExt {
	m := &primitive.MessageExt{OffsetMsgId: "place", ReconsumeTimes: retries}
	m.Topic = "%RETRY%billing"
	m.Queue = &primitive.MessageQueue{Topic: m.Topic}
	m.WithProperty(primitive.PropertyRetryTopic, topic)
	return m
}

func TestASenderCountsRetriesAsTheBrokerDoes(t *testing.T) {
	s, sent := recordingSender(0)
	republished := retryOf("orders", 1)
	republished.WithProperty(rmq.RepublishedProperty, "1")
	ended, cancel := context.WithCancel(t.Context())
	cancel() // A retry is sent even if the context of its delivery has ended.
	s.SendBack(ended, retryOf("orders", 1), 0)
	s.SendBack(t.Context(), retryOf("orders", 2), 7)
	s.SendBack(t.Context(), retryOf("orders", 0), DeadLetterLevel)
	s.SendBack(t.Context(), republished, 7)
	s.Republish(t.Context(), republished, 5)
	want := []string{
		"%RETRY%billing retries=2 level=4 republished=",
		"%DLQ%billing retries=3 level= republished=",
		"%DLQ%billing retries=1 level= republished=",
		"%RETRY%billing retries=2 level=7 republished=1",
		"%RETRY%billing retries=0 level=5 republished=2",
	}
	if !slices.Equal(*sent, want) {
		t.Errorf("got %q, want %q", *sent, want)
	}
}

func TestARefusedRetryKeepsItsLevelAndItsCount(t *testing.T) {
	s, sent := recordingSender(0)
	m := retryOf("orders", 0)
	batch := []*primitive.MessageExt{m}
	s.PrepareSendBack(t.Context(), batch, 7)
	m.ReconsumeTimes++
	stored := Clone(m)
	stored.OffsetMsgId = "another"
	if _, refused := RefusedLevel(stored); refused {
		t.Error("a retry that the broker has stored counts as refused")
	}
	level, refused := RefusedLevel(m)
	result := s.SendBackAgain(t.Context(), primitive.NewConsumeConcurrentlyContext(), batch, level)
	want := []string{"%RETRY%billing retries=1 level=7 republished="}
	if !refused || result != consumer.ConsumeSuccess || !slices.Equal(*sent, want) {
		t.Errorf("got refused=%v, the result %v and %q; want a success after %q", refused, result, *sent, want)
	}
}

func TestABatchIsNotAcknowledgedIfOneRetryIsRefused(t *testing.T) {
	s, _ := recordingSender(1)
	batch := []*primitive.MessageExt{retryOf("orders", 0), retryOf("orders", 0)}
	batch[0].Topic = "%DLQ%shipping" // The Sender itself must publish the retry of such a message.
	if got := s.PrepareSendBack(t.Context(), batch, 0); got != consumer.ConsumeRetryLater {
		t.Errorf("got the result %v, want a retry", got)
	}
}
