package push

import (
	"fmt"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// fullMessage returns a message in which every field is set.
func fullMessage() *primitive.MessageExt {
	m := &primitive.MessageExt{
		Topic: "orders", Body: []byte("body"), CompressedBody: []byte("packed"), Flag: 1, TransactionId: "tx",
		Batch: true, Compress: true, Queue: &primitive.MessageQueue{Topic: "orders", BrokerName: "a", QueueId: 2},
		MsgId: "id", OffsetMsgId: "place", StoreSize: 3, QueueOffset: 4, SysFlag: 5, BornTimestamp: 6,
		BornHost: "producer", StoreTimestamp: 7, StoreHost: "broker", CommitLogOffset: 8, BodyCRC: 9,
		ReconsumeTimes: 10, PreparedTransactionOffset: 11,
	}
	m.WithTag("paid")
	return m
}

func TestClonedDeliveryIsCompleteAndSharesNothing(t *testing.T) {
	delivery := func() *primitive.ConsumeMessageContext {
		m := fullMessage()
		return &primitive.ConsumeMessageContext{ConsumerGroup: "billing", Msgs: []*primitive.MessageExt{m}, MQ: m.Queue}
	}
	original := delivery()
	c := CloneConsumerContext(*original)
	wantEqual(t, "the copy", c, delivery())
	c.MQ.QueueId++
	c.Msgs[0].Queue.QueueId++
	c.Msgs[0].Body[0]++
	c.Msgs[0].CompressedBody[0]++
	c.Msgs[0].WithTag("changed")
	wantEqual(t, "the original", original, delivery())
}

func TestAHandlerSeesOurPropertiesOnlyIfTheDefaultKeyNeedsThem(t *testing.T) {
	for name, c := range map[string]struct{ origin, want string }{
		"a retry":                       {"first:U:7", "U map[ORIGIN_MESSAGE_ID:first UNIQ_KEY:U]"},
		"the original had no UNIQ_KEY":  {"first::7", "place map[ORIGIN_MESSAGE_ID:first]"},
		"a replay with a new born time": {"first:U:1", "U map[DEDUP_ORIGIN:first:U:1 ORIGIN_MESSAGE_ID:first UNIQ_KEY:U]"},
	} {
		m := &primitive.MessageExt{MsgId: "U", OffsetMsgId: "place", ReconsumeTimes: 1, BornTimestamp: 7}
		m.WithProperties(map[string]string{
			"UNIQ_KEY": "U", "ORIGIN_MESSAGE_ID": "first", rmq.OriginProperty: c.origin, rmq.QueueProperty: "a/1",
			rmq.RepublishedProperty: "1", rmq.SentBackProperty: "first 0 0",
		})
		seen := ForHandler(m)
		wantEqual(t, name, fmt.Sprint(seen.MsgId, " ", seen.GetProperties()), c.want)
		origin, err := rmq.OriginOf(seen)
		must(t, err)
		wantEqual(t, name+": the default key", origin, c.origin)
	}
}
