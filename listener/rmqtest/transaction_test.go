package rmqtest_test

import (
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
)

// bank decides transactions by their key. On a check-back, it replaces "unknown" with later.
type bank struct {
	first  map[string]primitive.LocalTransactionState
	later  primitive.LocalTransactionState
	checks atomic.Int64
}

func (k *bank) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	return k.first[m.GetKeys()]
}

func (k *bank) CheckLocalTransaction(m *primitive.MessageExt) primitive.LocalTransactionState {
	k.checks.Add(1)
	if first := k.first[m.GetKeys()]; first != rmq.TxUnknown {
		return first
	}
	return k.later
}

func TestTransactionsAreCommittedRolledBackAndCheckedBack(t *testing.T) {
	t.Parallel()
	b := rmqtest.Start(t, rmqtest.Options{CheckAfter: 20 * time.Millisecond})
	k := &bank{later: primitive.CommitMessageState, first: map[string]primitive.LocalTransactionState{
		"committed": primitive.CommitMessageState, "rolled back": primitive.RollbackMessageState,
		"unknown": rmq.TxUnknown,
	}}
	p, err := producer.NewTransactionProducer(k, producer.WithNameServer(primitive.NamesrvAddr{b.NameServer()}),
		producer.WithGroupName("bank"), producer.WithInstanceName(instance()),
		producer.WithSendMsgTimeout(wait.Limit))
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { pushtest.Shutdown(p) })
	ids := map[string]string{}
	for key := range k.first {
		sent, err := p.SendMessageInTransaction(t.Context(), message("orders", key, key))
		if err != nil {
			t.Fatal(err)
		}
		ids[key] = sent.MsgID
	}
	in := newInbox()
	consume(t, b, "billing", "orders", firstCopies(in.accept))
	for _, m := range in.take(t, 2) {
		key := m.GetKeys()
		if key == "rolled back" || m.MsgId != ids[key] || m.TransactionId != ids[key] || string(m.Body) != key {
			t.Errorf("got %v, want the id %s", m, ids[key])
		}
		if m.PreparedTransactionOffset == m.CommitLogOffset || m.GetProperty(primitive.PropertyRealTopic) != "orders" {
			t.Errorf("got %v, want the position of its half message", m)
		}
		if key == "unknown" && m.GetProperty(primitive.PropertyTranscationCheckTimes) == "" {
			t.Errorf("%s: got no count of checks", key)
		}
	}
	if k.checks.Load() == 0 {
		t.Error("the producer was never asked")
	}
	in.wantNone(t)
}

func TestProducerIsAskedFifteenTimesAtMost(t *testing.T) {
	t.Parallel()
	b := rmqtest.Start(t, rmqtest.Options{CheckAfter: time.Millisecond})
	c := dial(t, b)
	beat, err := json.Marshal(map[string]any{
		"clientID": "127.0.0.1@raw", "producerDataSet": []any{map[string]string{"groupName": "bank"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	c.ask(rmqtest.Heartbeat, nil, beat)
	half := fields("topic", "orders", "queueId", "0", "bornTimestamp", "1", "producerGroup", "bank",
		"properties", "TRAN_MSG\x01true\x02PGROUP\x01bank\x02UNIQ_KEY\x01U-1\x02")
	c.writeRequest(rmqtest.SendMessage, half, []byte("body"), 0)
	var sent, last *remoting.Command
	for asked := 0; asked < 15 || sent == nil; {
		frame := c.read()
		if frame.Flag&remoting.IsResponse != 0 {
			sent = frame
			continue
		}
		asked++
		last = frame
		m := primitive.DecodeMessage(frame.Body)[0]
		if frame.Code != 39 || m.Topic != "orders" || m.MsgId != "U-1" || frame.ExtFields["transactionId"] != "U-1" {
			t.Fatalf("got the question %+v about %v", frame, m)
		}
	}
	end := fields("commitLogOffset", last.ExtFields["commitLogOffset"], "commitOrRollback", "8",
		"tranStateTableOffset", last.ExtFields["tranStateTableOffset"], "producerGroup", "bank")
	// Another message's check-back is due after the 16th would have been.
	half["properties"] = strings.Replace(half["properties"], "U-1", "U-2", 1)
	c.writeRequest(rmqtest.SendMessage, half, []byte("body"), remoting.IsOneWay)
	if frame := c.read(); frame.ExtFields["transactionId"] != "U-2" {
		t.Errorf("got %+v, want a question about the second message", frame)
	}
	if resp := c.ask(rmqtest.EndTransaction, end, nil); resp.Code != 0 || offset(t, b, remoting.MaxOffset) != 1 {
		t.Errorf("got %+v, want the late commit to publish the message", resp)
	}
	c.ask(remoting.DeleteTopic, fields("topic", "orders"), nil)
	if resp := c.ask(rmqtest.EndTransaction, end, nil); resp.Code != 0 {
		t.Errorf("got %+v for a commit into a deleted topic, want success", resp)
	}
}
