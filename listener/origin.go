package listener

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// DefaultKey derives a key from the message's ID and its original position on the broker. The key is unique
// to each message and stays the same across redeliveries.
//
// The broker stores a transactional message again if its commit crosses a check-back. So the key of a message with a
// TransactionId has no position: it consists of the ID, the original born time and a checksum of KEYS and the body.
//
// A message that is sent twice is processed twice, including when the client resends it after a timeout. To detect such
// duplicates, configure a business key for the topic.
func DefaultKey() *key.Extractor { return defaultKey }

var defaultKey = keyexpr.MarkDefault(key.Func(originKey))

func originKey(m *key.Message) (string, error) {
	source, ok := m.Source.(*primitive.MessageExt)
	if !ok {
		return "", errors.New("listener: default key: not a RocketMQ message")
	}
	origin, err := rmq.OriginOf(source)
	if err != nil || source.TransactionId == "" {
		return origin, err
	}
	born := origin[strings.LastIndex(origin, ":")+1:] // A replay has a new BornTimestamp, but keeps its origin.
	return source.TransactionId + ":" + born + ":" + contentChecksum(source), nil
}

// contentChecksum distinguishes messages with the same ID and born time, which a producer sends if it copies or reuses
// properties. Stores hold the result, so it must never change.
func contentChecksum(m *primitive.MessageExt) string {
	keys := m.GetKeys()
	hash := sha256.New()
	hash.Write(append(binary.BigEndian.AppendUint64(nil, uint64(len(keys))), keys...))
	hash.Write(m.Body)
	return hex.EncodeToString(hash.Sum(nil)[:16])
}

// messageNumber returns an ID that all deliveries of one message share. A key's dead record stores it, and blocks
// only that message. A message that an operator resends from a dashboard gets a random ID, so that it runs.
func messageNumber(m *primitive.MessageExt) uint64 {
	if isDirect(m) {
		return rand.Uint64()
	}
	return rmq.StoredNumber(m)
}

// isDirect reports whether the broker has delivered m at an operator's request. Only these messages have no topic in
// their queue, and they are never retried.
func isDirect(m *primitive.MessageExt) bool { return m.Queue != nil && m.Queue.Topic == "" }
