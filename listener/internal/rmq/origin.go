package rmq

import (
	"errors"
	"strconv"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/primitive"
)

func OriginOf(m *primitive.MessageExt) (string, error) {
	first, unique := m.OffsetMsgId, m.GetProperty(primitive.PropertyUniqueClientMessageIdKeyIndex)
	if IsSentBack(m) {
		if origin := m.GetProperty(OriginProperty); origin != "" {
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

// SetOrigin has copies of m that a client publishes share the default key of m.
func SetOrigin(m *primitive.MessageExt) {
	if origin, err := OriginOf(m); err == nil {
		m.WithProperty(OriginProperty, origin)
	}
}

// IsSentBack reports whether m is a copy that a consumer has sent back. Otherwise its
// properties tell nothing: a producer may have copied them from what it consumed.
func IsSentBack(m *primitive.MessageExt) bool {
	return m.ReconsumeTimes > 0 ||
		m.Queue != nil && (strings.HasPrefix(m.Queue.Topic, RetryPrefix) || strings.HasPrefix(m.Queue.Topic, DeadLetterPrefix))
}
