package push

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/hooks"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

type hookList = []hooks.FilterMessageHook

func dropFirst(pull *hooks.FilterMessageContext) ([]*primitive.MessageExt, error) {
	return pull.Msg[1:], nil
}

// pullOf returns a pull with a first retry of each topic. The ID of a message is its topic.
func pullOf(from string, topics ...string) *hooks.FilterMessageContext {
	pull := &hooks.FilterMessageContext{MQ: &primitive.MessageQueue{Topic: from}}
	for _, topic := range topics {
		m := retryOf(topic, 1)
		m.MsgId = topic
		m.Queue = nil
		pull.Msg = append(pull.Msg, m)
	}
	return pull
}

// completeFilter gives f a handler for the topic "orders", and a subscription to "shop%stock".
func completeFilter(f pullFilter, sender *Sender, log *slog.Logger) *pullFilter {
	f.sender = sender
	f.log = log
	f.namespace = "shop"
	f.subscriptions = func() map[string]consumer.MessageSelector {
		return map[string]consumer.MessageSelector{"shop%stock": allTags}
	}
	f.handledTopics = func() []string { return []string{"orders"} }
	f.decompress = func(m *primitive.MessageExt) error {
		m.Body = []byte("decompressed")
		return nil
	}
	return &f
}

func TestThePullFilterDropsOnlyWhatIsFilteredOrSent(t *testing.T) {
	const (
		retry      = "%RETRY%billing retries=2 level=4 republished="
		deadLetter = "%DLQ%billing retries=2 level= republished="
	)
	fail := func(pull *hooks.FilterMessageContext) ([]*primitive.MessageExt, error) {
		slices.Reverse(pull.Msg)
		return nil, errBroken
	}
	for name, c := range map[string]struct {
		filter     pullFilter
		rejections int
		kept       string
		sent, log  []string
	}{
		"hooks filter in turn, except one that fails": {
			filter: pullFilter{hooks: hookList{dropFirst, fail, dropFirst}}, kept: "shop%stock old",
			log: []string{"topic=%RETRY%billing error=broken", "topic=old msgId=old deadLetter=false"},
		},
		"without batches the client sends back": {kept: "refunds orders shop%stock old"},
		"a retry is sent back alone if it would fail later ones": {
			filter: pullFilter{batches: true}, kept: "orders shop%stock old", sent: []string{retry},
		},
		"a rejected retry is kept": {filter: pullFilter{batches: true}, rejections: 1, kept: "refunds orders shop%stock old"},
		"a rejected dead letter is sent again": {
			filter: pullFilter{orderly: true}, rejections: 2, kept: "orders shop%stock", sent: []string{deadLetter, deadLetter},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log logRecorder
			sender, sent := recordingSender(c.rejections)
			f := completeFilter(c.filter, sender, log.logger())
			kept, err := f.apply(pullOf("%RETRY%billing", "refunds", "orders", "shop%stock", "old"))
			must(t, err)
			var ids []string
			for _, m := range kept {
				ids = append(ids, m.MsgId)
			}
			wantEqual(t, name, ids, strings.Fields(c.kept))
			wantEqual(t, name, *sent, c.sent)
			if c.log != nil {
				log.wantLog(t, c.log...)
			}
		})
	}
}

func TestPullFilterKeepsFirstDeliveriesAndPossibleRetries(t *testing.T) {
	sender, _ := recordingSender(0)
	f := completeFilter(pullFilter{orderly: true, hooks: hookList{dropFirst}}, sender, discard)
	kept, err := f.apply(pullOf("refunds", "refunds", "refunds"))
	must(t, err)
	wantEqual(t, "kept from another topic", len(kept), 1)
	wantEqual(t, "the body whose size the client counts", string(kept[0].Body), "decompressed")
	f.subscriptions = func() map[string]consumer.MessageSelector { return nil }
	kept, err = f.apply(pullOf("%RETRY%billing", "refunds", "refunds"))
	must(t, err)
	wantEqual(t, "kept with unknown subscriptions", len(kept), 1)
}

func TestThePullFilterSendsTheBodyAndTheOriginOfARetry(t *testing.T) {
	var log logRecorder
	var sent []string
	sender := NewSender(rmq.Settings{Group: "billing"}, 0)
	sender.Use(func(_ context.Context, m *primitive.MessageExt, _ int32) error {
		sent = append(sent, string(m.Body), m.GetProperty(rmq.OriginProperty), m.GetProperty("DEDUP_TRANSACTIONAL"))
		return nil
	})
	pull := pullOf("%RETRY%billing", "refunds", "orders")
	pull.Msg[0].ReconsumeTimes = 0 // Only its queue shows that a replayed message is a retry.
	pull.Msg[0].WithProperty(rmq.OriginProperty, "first place")
	pull.Msg[0].WithProperty(primitive.PropertyTransactionPrepared, "true")
	pull.Msg[0].WithProperty(primitive.PropertyUniqueClientMessageIdKeyIndex, "U1")
	_, err := completeFilter(pullFilter{batches: true}, sender, log.logger()).apply(pull)
	must(t, err)
	wantEqual(t, "sent", sent, []string{"decompressed", "first place", "true"})
	log.wantLog(t, "deadLetter=true")
}
