package listener

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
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
		return defaultKey(source)
	}
	return "", errors.New("listener: default key: this is no message of RocketMQ")
}

// originProperty has the default key of a copy that a client has published. The broker
// tells the first place of those only that it made itself.
const originProperty = "DEDUP_ORIGIN"

func defaultKey(m *primitive.MessageExt) (string, error) {
	first, unique := m.OffsetMsgId, m.GetProperty(primitive.PropertyUniqueClientMessageIdKeyIndex)
	if sentBack(m) {
		if origin := m.GetProperty(originProperty); origin != "" {
			return origin, nil
		}
		// A client that could not have the broker send m back puts UNIQ_KEY here, which
		// all messages of a batch may share.
		if id := m.GetProperty(primitive.PropertyOriginMessageId); id != "" && id != unique {
			first = id
		}
	}
	if first == "" {
		return "", errors.New("listener: default key: the message has no offset id; every broker sets one")
	}
	// A broker that lost its disk gives the same places again; and who sends a message
	// again with all its properties gives it the place and the id of the old one.
	return first + ":" + unique + ":" + strconv.FormatInt(m.BornTimestamp, 36), nil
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
	if sentBack(m) {
		origin, _ := defaultKey(m) // without a place it is "", and MaxAttempts counts for the key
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

// sentBack reports whether m is a copy that a consumer has sent back. Otherwise its
// properties tell nothing: a producer may have copied them from what it consumed.
func sentBack(m *primitive.MessageExt) bool {
	return m.ReconsumeTimes > 0 ||
		m.Queue != nil && (strings.HasPrefix(m.Queue.Topic, retryPrefix) || strings.HasPrefix(m.Queue.Topic, deadPrefix))
}

// keepOrigin has copies of m that a client publishes share the default key of m.
func keepOrigin(m *primitive.MessageExt) {
	if origin, err := defaultKey(m); err == nil {
		m.WithProperty(originProperty, origin)
	}
}
