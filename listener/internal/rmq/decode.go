package rmq

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"math/bits"
	"strconv"

	"github.com/apache/rocketmq-client-go/v2/primitive"
)

var errDamaged = errors.New("a message could not be read, because the broker's response is damaged")

// Decode returns the messages in a broker's response one by one, so that only one is decompressed at a time. It yields
// an error in place of a damaged message.
func Decode(body []byte) iter.Seq2[*primitive.MessageExt, error] {
	return func(yield func(*primitive.MessageExt, error) bool) {
		for len(body) >= 4 {
			size := int(binary.BigEndian.Uint32(body)) // each message starts with its size
			if size < bodyAt || size > len(body) {
				break
			}
			if !yield(decodeOne(body[:size])) {
				return
			}
			body = body[size:]
		}
		if len(body) > 0 {
			yield(nil, errDamaged)
		}
	}
}

// DecodeFirst returns the first message in a broker's response, or nil if it has none or that message is damaged.
func DecodeFirst(body []byte) (*primitive.MessageExt, error) {
	for m, err := range Decode(body) {
		return m, err
	}
	return nil, nil
}

// maxPlainBody bounds the memory that one compressed message can take.
const maxPlainBody = 64 << 20

// decodeOne decodes a stored message. The client would unpack a zlib body of any size, and a producer can pack
// gigabytes into one message. So a body that is too large stays packed, and the listener then treats it as damaged.
func decodeOne(stored []byte) (*primitive.MessageExt, error) {
	body, ok := bodyOf(stored)
	if !ok {
		return nil, errDamaged
	}
	staysPacked := stored[sysFlagAt+3]&primitive.FlagCompressed != 0 && unpacksTooFar(body)
	if staysPacked {
		stored[sysFlagAt+3] &^= primitive.FlagCompressed
	}
	m := primitive.DecodeMessage(stored)[0]
	if staysPacked {
		m.SysFlag |= primitive.FlagCompressed
	}
	SetTransactionID(m)
	return m, nil
}

// SetTransactionID gives a transactional message its ID, as the client's consumer does. The default key depends on it.
func SetTransactionID(m *primitive.MessageExt) {
	if isTransactional, _ := strconv.ParseBool(m.GetProperty(primitive.PropertyTransactionPrepared)); isTransactional {
		m.TransactionId = m.GetProperty(primitive.PropertyUniqueClientMessageIdKeyIndex)
	}
}

// The positions of fields in a stored message, in bytes. Each IPv6 address moves the body by ipv6Extra.
const (
	sysFlagAt = 36
	bodyAt    = 88
	ipv6Extra = 12
)

// bodyOf returns the body of a stored message. It reports false unless the lengths of the body, the topic and the
// properties add up to the message's size. With a wrong length, the client would panic or return a wrong message.
func bodyOf(stored []byte) (body []byte, ok bool) {
	defer func() { _ = recover() }() // An index out of range leaves ok false.
	addresses := bits.OnesCount8(stored[sysFlagAt+3] & (primitive.FlagBornHostV6 | primitive.FlagStoreHostV6))
	start := bodyAt + addresses*ipv6Extra
	topicAt := start + int(binary.BigEndian.Uint32(stored[start-4:]))
	propertiesAt := topicAt + 1 + int(stored[topicAt])
	end := propertiesAt + 2 + int(int16(binary.BigEndian.Uint16(stored[propertiesAt:])))
	return stored[start:topicAt], end == len(stored)
}

// unpacksTooFar reports whether a body is the zlib form of more than maxPlainBody bytes.
func unpacksTooFar(body []byte) bool {
	const highestRatio = 1032 // of zlib
	if len(body) < maxPlainBody/highestRatio {
		return false
	}
	r, err := zlib.NewReader(bytes.NewReader(body))
	if err != nil {
		return false
	}
	n, _ := io.CopyN(io.Discard, r, maxPlainBody+1) // The client stops at the same error.
	return n > maxPlainBody
}
