package listener

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// errCompressed is wrapped when a message does not run because its body cannot be decompressed.
var errCompressed error = compressedError{}

type compressedError struct{}

func (compressedError) Error() string { return "listener: the body is compressed" }

// Is matches store.ErrInvalid, so that package dedup logs this failure at the error level.
func (compressedError) Is(target error) bool { return target == store.ErrInvalid }

const (
	// codecProperty names the compression of a body that could not be decompressed. It is needed because a copy
	// that a client publishes loses the system flag.
	codecProperty = "DEDUP_CODEC"
	// overflowProperty has the number of bytes at the start of the body that are properties.
	overflowProperty = "DEDUP_OVERFLOW"
)

// codecMask selects the compression type in the system flag.
const codecMask = 7 << 8

// decode turns m into the message that its producer has sent. It can be applied twice.
func (l *DedupConcurrentListener) decode(m *primitive.MessageExt) error {
	codec := codecOf(m)
	if sentBack(m) {
		restoreProperties(m)
		codec = cmp.Or(codec, m.GetProperty(codecProperty))
	}
	if codec == "" {
		return nil
	}
	body, err := l.decompress(codec, m.Body)
	if err != nil {
		m.WithProperty(codecProperty, codec)
		return fmt.Errorf("%w with %s: message %s: %w", errCompressed, codec, m.MsgId, err)
	}
	m.Body, m.SysFlag = body, m.SysFlag&^(codecMask|primitive.FlagCompressed)
	m.RemoveProperty(codecProperty)
	return nil
}

// codecOf names the compression that the client has not undone, or returns "".
func codecOf(m *primitive.MessageExt) string {
	if m.SysFlag&primitive.FlagCompressed == 0 {
		return ""
	}
	switch kind := m.SysFlag & codecMask >> 8; kind {
	case 0, 3:
		// The client leaves a body as it was stored if it cannot decompress it. Some producers flag plain bodies.
		const zlibHeader = "\x78"
		if bytes.HasPrefix(m.Body, []byte(zlibHeader)) && int32(crc32.ChecksumIEEE(m.Body)&math.MaxInt32) == m.BodyCRC {
			return "zlib"
		}
		return ""
	case 1:
		return "lz4"
	case 2:
		return "zstd"
	default:
		return fmt.Sprint("type ", kind)
	}
}

func (l *DedupConcurrentListener) decompress(codec string, body []byte) (_ []byte, err error) {
	if codec == "zlib" {
		return nil, errors.New("it is damaged: have the producer send the message again")
	}
	if l.options.Decompress == nil {
		return nil, errors.New("set Options.Decompress, or have the producer use rocketmq.message.compressType=ZLIB")
	}
	defer func() {
		if v := recover(); v != nil {
			err = &dedup.PanicError{Value: v}
		}
	}()
	return l.options.Decompress(codec, body)
}

// maxProperties is the broker's limit in bytes, less what the broker adds to a retry.
const maxProperties = 32767 - 1024

// fitProperties moves the largest properties of m to the start of its body until the others fit into a retry.
// The broker accepts properties up to a limit, but then adds its own when the message is sent back.
func fitProperties(m *primitive.Message) {
	size := len(m.MarshallProperties())
	if size <= maxProperties {
		return
	}
	all, overflow := m.GetProperties(), primitive.NewMessage("", nil)
	delete(all, primitive.PropertyRetryTopic) // the client and the broker need these two
	delete(all, primitive.PropertyDelayTimeLevel)
	bytesOf := func(name string) int { return len(name) + len(all[name]) + 2 }
	for _, name := range slices.SortedFunc(maps.Keys(all), func(a, b string) int { return bytesOf(b) - bytesOf(a) }) {
		if size > maxProperties {
			overflow.WithProperty(name, m.RemoveProperty(name))
			size -= bytesOf(name)
		}
	}
	prefix := overflow.MarshallProperties()
	m.Body = append([]byte(prefix), m.Body...)
	m.WithProperty(overflowProperty, strconv.Itoa(len(prefix)))
}

// restoreProperties undoes fitProperties.
func restoreProperties(m *primitive.MessageExt) {
	n, err := strconv.Atoi(m.GetProperty(overflowProperty))
	if err != nil || n < 0 || n > len(m.Body) {
		return
	}
	m.RemoveProperty(overflowProperty)
	m.UnmarshalProperties(m.Body[:n])
	m.Body = m.Body[n:]
}
