package listenertest

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

const brokerName = "broker-a"

// The addresses of the producer and the broker that are written into every encoded message.
var (
	host       = []byte{127, 0, 0, 1}
	bornPort   = int32(40000)
	brokerPort = int32(10911)
)

// commitLog assigns commit log offsets and queue offsets to new messages, as a broker does.
type commitLog struct {
	mu     sync.Mutex // guards what follows
	end    int64
	queues map[string]int64 // the next offset, by topic
}

func (l *commitLog) append(topic string, size int) (commitLogOffset, queueOffset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queues == nil {
		l.queues = make(map[string]int64)
	}
	commitLogOffset = l.end
	queueOffset = l.queues[topic]
	l.end += int64(size)
	l.queues[topic]++
	return commitLogOffset, queueOffset
}

func (l *commitLog) queueEnd(topic string) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queues[topic]
}

// Message sends m and returns it as a consumer would first receive it. Call it twice with
// the same m to send it again: the second message has the same UNIQ_KEY and its own offset.
//
// Like the client's producer, it sets a UNIQ_KEY if m has none, unless m.Batch is set: the Go client sends batched
// messages without a UNIQ_KEY.
func (c *Consumer) Message(m *primitive.Message) *primitive.MessageExt {
	unique := primitive.PropertyUniqueClientMessageIdKeyIndex
	if !m.Batch && m.GetProperty(unique) == "" {
		m.WithProperty(unique, primitive.CreateUniqID())
	}
	properties := m.GetProperties()
	properties[primitive.PropertyMsgRegion] = "DefaultRegion"
	properties[primitive.PropertyTraceSwitch] = "true"
	properties[primitive.PropertyCluster] = "DefaultCluster"
	now := time.Now().UnixMilli()
	return c.stored(&primitive.MessageExt{
		Topic: m.Topic, Body: m.Body, Flag: m.Flag,
		BornTimestamp: now,
	}, m.Topic, properties)
}

// Retry returns m as it would be redelivered through the retry topic after being sent back with the given delay level.
// Level 0 means the broker's default, which is 3 plus the retry count. The offsets, the retry count and other fields
// set by the broker change; everything else is preserved.
func (c *Consumer) Retry(m *primitive.MessageExt, level int) *primitive.MessageExt {
	topic := rmq.RetryPrefix + c.group()
	level = cmp.Or(level, 3+int(m.ReconsumeTimes))
	properties := m.GetProperties()
	for _, mark := range []string{
		primitive.PropertyMinOffset, primitive.PropertyMaxOffset, primitive.PropertyConsumeStartTime,
	} {
		delete(properties, mark) // the client sets these on delivery; the broker does not store them
	}
	maps.Copy(properties, map[string]string{
		primitive.PropertyRetryTopic:     m.Topic,
		primitive.PropertyDelayTimeLevel: strconv.Itoa(level),
		primitive.PropertyRealTopic:      topic,
		primitive.PropertyRealQueueId:    "0",
		primitive.PropertyWaitStoreMsgOk: "false",
		primitive.PropertyOriginMessageId: cmp.Or(
			m.GetProperty(primitive.PropertyOriginMessageId), m.OffsetMsgId),
	})
	return c.stored(&primitive.MessageExt{
		Body: m.Body, Flag: m.Flag,
		BornTimestamp:  m.BornTimestamp,
		ReconsumeTimes: m.ReconsumeTimes + 1,
	}, topic, properties)
}

// stored assigns offsets to a new message and returns it as a consumer would receive it.
func (c *Consumer) stored(m *primitive.MessageExt, topic string, properties map[string]string) *primitive.MessageExt {
	m.WithProperties(properties)
	m.Queue = &primitive.MessageQueue{Topic: topic, BrokerName: brokerName}
	m.StoreTimestamp = time.Now().UnixMilli()
	m.CommitLogOffset, m.QueueOffset = c.log().append(topic, len(frame(nil, m)))
	return c.copies([]*primitive.MessageExt{m})[0]
}

// copies returns the messages as a consumer receives them. It encodes them, decodes them with the client's own
// decoder, and adds the properties that the client sets on delivery.
func (c *Consumer) copies(msgs []*primitive.MessageExt) []*primitive.MessageExt {
	var reply []byte
	for _, m := range msgs {
		reply = frame(reply, m)
	}
	copies := primitive.DecodeMessage(reply)
	now := strconv.FormatInt(time.Now().UnixMilli(), 10)
	for i, m := range copies {
		topic := m.Topic
		m.Queue = &primitive.MessageQueue{Topic: topic, BrokerName: brokerName, QueueId: queueOf(msgs[i]).QueueId}
		m.WithProperty(primitive.PropertyMinOffset, "0")
		m.WithProperty(primitive.PropertyMaxOffset, strconv.FormatInt(c.log().queueEnd(topic), 10))
		m.WithProperty(primitive.PropertyConsumeStartTime, now)
		if origin := m.GetProperty(primitive.PropertyRetryTopic); origin != "" && topic == rmq.RetryPrefix+c.group() {
			m.Topic = origin
		}
	}
	return copies
}

// queueOf returns the queue of a message, or queue 0 of its topic if a test built the message without one.
func queueOf(m *primitive.MessageExt) primitive.MessageQueue {
	if m.Queue == nil {
		return primitive.MessageQueue{Topic: m.Topic}
	}
	return *m.Queue
}

// magic is the number at the start of every message in RocketMQ's commit log.
const magic = 0xDAA320A7

// frame appends a message to a pull response, in the broker's binary format.
func frame(reply []byte, m *primitive.MessageExt) []byte {
	queue := queueOf(m)
	properties := m.MarshallProperties()
	var b bytes.Buffer
	put := func(fields ...any) {
		for _, f := range fields {
			_ = binary.Write(&b, binary.BigEndian, f) // writing fixed-size values to a buffer cannot fail
		}
	}
	put(uint32(magic), crc32.ChecksumIEEE(m.Body)&0x7FFFFFFF, int32(queue.QueueId), m.Flag,
		m.QueueOffset, m.CommitLogOffset, m.SysFlag, m.BornTimestamp, host, bornPort,
		m.StoreTimestamp, host, brokerPort, m.ReconsumeTimes, m.PreparedTransactionOffset,
		int32(len(m.Body)), m.Body, uint8(len(queue.Topic)), []byte(queue.Topic),
		int16(len(properties)), []byte(properties))
	reply = binary.BigEndian.AppendUint32(reply, uint32(4+b.Len()))
	return append(reply, b.Bytes()...)
}
