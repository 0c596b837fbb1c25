package rmq

import (
	"errors"
	"strconv"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// OriginOf returns a string that identifies the message as it was first stored, and that all its retries share. It
// ends with the born time, and is the default key of a message without a transaction ID.
func OriginOf(m *primitive.MessageExt) (string, error) {
	first := m.OffsetMsgId
	unique := m.GetProperty(primitive.PropertyUniqueClientMessageIdKeyIndex)
	if IsSentBack(m) {
		if origin := m.GetProperty(OriginProperty); origin != "" {
			return origin, nil
		}
		// If the broker rejected the send-back, the client put UNIQ_KEY into this property. That is not an
		// origin, because all messages of a batch may share one UNIQ_KEY.
		if id := m.GetProperty(primitive.PropertyOriginMessageId); id != "" && id != unique {
			first = id
		}
	}
	if first == "" {
		return "", errors.New("listener: default key: the message has no offset ID, which the broker should always set")
	}
	// The offset ID alone is not unique: a broker that has lost its disk uses the same offsets again. The born time
	// separates a message from one that was sent again with all of its properties.
	return first + ":" + unique + ":" + strconv.FormatInt(m.BornTimestamp, 36), nil
}

// FirstStored returns the commit log offset and born timestamp (in Unix milliseconds) that m had before any retry.
func FirstStored(m *primitive.MessageExt) (offset, born int64) {
	if !IsSentBack(m) {
		return m.CommitLogOffset, m.BornTimestamp
	}
	origin, _ := OriginOf(m) // a missing origin fails to parse below
	id, _, _ := strings.Cut(origin, ":")
	offset, errOffset := commitLogOffset(id)
	born, errBorn := strconv.ParseInt(origin[strings.LastIndex(origin, ":")+1:], 36, 64)
	if errOffset != nil || errBorn != nil {
		return m.CommitLogOffset, m.BornTimestamp
	}
	return offset, born
}

// FirstQueue returns the name of the queue that m was sent to before any retry. It returns "" if m is a retry that a
// broker created from the original.
func FirstQueue(m *primitive.MessageExt) string {
	if m.Queue == nil || isRetryOrDeadLetterQueue(m.Queue) {
		return m.GetProperty(QueueProperty)
	}
	return QueueName(*m.Queue)
}

// commitLogOffset parses an offset ID, which ends with the offset in hex.
func commitLogOffset(id string) (int64, error) {
	return strconv.ParseInt(id[max(len(id)-16, 0):], 16, 64)
}

// DeadLetterSource returns the topic that m was first sent to if m is consumed from a dead-letter queue, and
// otherwise "".
func DeadLetterSource(m *primitive.MessageExt) string {
	if !strings.HasPrefix(OriginalTopic(m, ""), DeadLetterPrefix) {
		return ""
	}
	if topic := m.GetProperty(primitive.PropertyRetryTopic); !strings.HasPrefix(topic, DeadLetterPrefix) {
		return topic
	}
	return m.GetProperty(sourceProperty)
}

// SetOrigin saves the origin of m in properties, so that a copy published by the client keeps the same key and
// transaction ID, and is replayed in the order of its queue.
func SetOrigin(m *primitive.MessageExt) {
	m.WithProperty(sourceProperty, DeadLetterSource(m)) // An empty value is not set.
	m.WithProperty(QueueProperty, FirstQueue(m))
	if m.TransactionId != "" {
		m.WithProperty(transactionalProperty, "true")
	}
	if origin, err := OriginOf(m); err == nil {
		m.WithProperty(OriginProperty, origin)
	}
}

// IsSentBack reports whether m is a retry or a dead letter. If it is not, its retry properties cannot be trusted,
// because a producer may have copied them from a message that it consumed.
func IsSentBack(m *primitive.MessageExt) bool {
	return m.ReconsumeTimes > 0 || (m.Queue != nil && isRetryOrDeadLetterQueue(m.Queue))
}

func isRetryOrDeadLetterQueue(q *primitive.MessageQueue) bool {
	return strings.HasPrefix(q.Topic, RetryPrefix) || strings.HasPrefix(q.Topic, DeadLetterPrefix)
}

// StoredNumber hashes m's original storage position and message ID, so that a replay can find m by this
// number. It equals the hash of m's origin, but avoids building that string for a first delivery.
func StoredNumber(m *primitive.MessageExt) uint64 {
	if IsSentBack(m) {
		origin, _ := OriginOf(m) // Without a position it is "", and MaxAttempts then counts per key.
		return fnv1a(fnvBasis, origin)
	}
	var born [16]byte
	hash := fnv1a(fnv1a(fnvBasis, m.OffsetMsgId), ":")
	hash = fnv1a(fnv1a(hash, m.GetProperty(primitive.PropertyUniqueClientMessageIdKeyIndex)), ":")
	return fnv1a(hash, strconv.AppendInt(born[:0], m.BornTimestamp, 36))
}

// fnvBasis is the start value of the 64-bit FNV-1a hash.
const fnvBasis uint64 = 14695981039346656037

// fnv1a adds text to a 64-bit FNV-1a hash.
func fnv1a[T string | []byte](hash uint64, text T) uint64 {
	for i := range len(text) {
		hash = (hash ^ uint64(text[i])) * 1099511628211
	}
	return hash
}
