package remoting

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// maxFields bounds the memory of a binary header, in which a field can be as short as six bytes. RocketMQ's own headers
// have a few dozen fields at most.
const maxFields = 1024

var errTruncated = errors.New("the binary header is truncated")

// decodeBinary parses a header in the format that a server uses with ROCKETMQ_SERIALIZE_TYPE=ROCKETMQ. It has the
// code (2 bytes), the language (1), the version (2), the request ID (4), the flag (4), the remark and the fields.
// c.Language stays empty, because this format has only a number for it.
func decodeBinary(header []byte, c *Command) error {
	const fixedSize = 13
	if len(header) < fixedSize {
		return errTruncated
	}
	c.Code = int(int16(binary.BigEndian.Uint16(header)))
	c.Version = int(binary.BigEndian.Uint16(header[3:]))
	c.Opaque = int32(binary.BigEndian.Uint32(header[5:]))
	c.Flag = int(int32(binary.BigEndian.Uint32(header[9:])))
	remark, rest, hasRemark := cutSized(header[fixedSize:], 4)
	fields, _, hasFields := cutSized(rest, 4)
	if !hasRemark || !hasFields {
		return errTruncated
	}
	c.Remark = string(remark)
	c.ExtFields = map[string]string{}
	for len(fields) > 0 {
		name, rest, hasName := cutSized(fields, 2)
		value, rest, hasValue := cutSized(rest, 4)
		if !hasName || !hasValue {
			return errTruncated
		}
		c.ExtFields[string(name)] = string(value)
		if len(c.ExtFields) > maxFields {
			return fmt.Errorf("the binary header has more than %d fields", maxFields)
		}
		fields = rest
	}
	return nil
}

// cutSized splits b after a value that is preceded by its length, a big-endian number of width bytes. It reports false
// if b is too short.
func cutSized(b []byte, width int) (value, rest []byte, ok bool) {
	if len(b) < width {
		return nil, nil, false
	}
	var size uint64
	for _, digit := range b[:width] {
		size = size<<8 | uint64(digit)
	}
	b = b[width:]
	if size > uint64(len(b)) {
		return nil, nil, false
	}
	return b[:size], b[size:], true
}
