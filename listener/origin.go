package listener

import (
	"errors"
	"math/rand/v2"
	"strconv"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// DefaultKey makes a key from the place where the broker first stored the message, and
// its id. It recognises every redelivery, and no two messages share it.
//
// A message that the producer sends again runs again, also when the client itself repeated
// the call after a timeout. To recognise those, give the topic a business key.
func DefaultKey() key.Func { return placeKey }

// placeKey is not a closure, so that it can be recognised by its address.
func placeKey(m *key.Message) (string, error) {
	if source, ok := m.Source.(*primitive.MessageExt); ok {
		return rmq.OriginOf(source)
	}
	return "", errors.New("listener: default key: this is no message of RocketMQ")
}

// sending is a number that all deliveries of one sent message share, and no others, as
// they share the default key: a
// parked key keeps out no message that somebody sends again. Nor does it one that he
// has the broker deliver directly, as dashboards do to send a dead letter again; only
// such a message comes without the topic of its queue.
func sending(m *primitive.MessageExt) uint64 {
	if direct(m) {
		return rand.Uint64()
	}
	return storedNumber(m)
}

// direct reports whether the broker has delivered m on a person's request. Such a message gets no retry.
func direct(m *primitive.MessageExt) bool { return m.Queue != nil && m.Queue.Topic == "" }

// storedNumber is the number by which a replay finds m at the broker.
func storedNumber(m *primitive.MessageExt) uint64 {
	if rmq.IsSentBack(m) {
		origin, _ := rmq.OriginOf(m) // without a place it is "", and MaxAttempts counts for the key
		return hashed(offset, origin)
	}
	var born [16]byte
	hash := hashed(hashed(offset, m.OffsetMsgId), ":")
	hash = hashed(hashed(hash, m.GetProperty(primitive.PropertyUniqueClientMessageIdKeyIndex)), ":")
	return hashed(hash, strconv.AppendInt(born[:0], m.BornTimestamp, 36))
}

// offset is where the hash FNV-1a begins.
const offset uint64 = 14695981039346656037

// hashed goes on with the hash FNV-1a.
func hashed[T string | []byte](hash uint64, text T) uint64 {
	for i := range len(text) {
		hash = (hash ^ uint64(text[i])) * 1099511628211
	}
	return hash
}
