// Package remoting implements RocketMQ's remoting protocol. Use a [Caller] for name server or broker requests that the
// client's admin API does not support, or whose responses it does not check. Use [Read] and [Write] to exchange frames
// on your own connection. A Caller sends one request at a time per connection and is not meant for streaming messages.
package remoting

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
)

// MaxFrame is the maximum frame size in bytes, excluding the length prefix.
// It is RocketMQ's own limit.
const MaxFrame = 16 << 20

// The bits of Flag.
const (
	IsResponse = 1 // the frame is a response
	IsOneWay   = 2 // the request gets no response
)

// Command is a request or a response.
type Command struct {
	Code      int               `json:"code"`
	Language  string            `json:"language"`
	Version   int               `json:"version"`
	Opaque    int32             `json:"opaque"` // the request ID, which the response repeats
	Flag      int               `json:"flag"`
	Remark    string            `json:"remark,omitempty"`
	ExtFields map[string]string `json:"extFields,omitempty"`
	Body      []byte            `json:"-"`
}

// Write sends c in a single call to w.Write: total length, header length (whose
// first byte 0 means JSON), header, body.
func Write(w io.Writer, c *Command) error {
	header, err := json.Marshal(c)
	if err != nil {
		return fmt.Errorf("remoting: header: %w", err)
	}
	length := 4 + len(header) + len(c.Body)
	if length > MaxFrame {
		return fmt.Errorf("remoting: frame size %d exceeds the limit of %d bytes", length, MaxFrame)
	}
	frame := binary.BigEndian.AppendUint32(make([]byte, 0, 4+length), uint32(length))
	frame = binary.BigEndian.AppendUint32(frame, uint32(len(header)))
	frame = append(append(frame, header...), c.Body...)
	_, err = w.Write(frame)
	return err
}

// Read reads one frame from r, with a JSON or a binary header. It never reads past the end of the frame.
func Read(r io.Reader) (*Command, error) {
	var prefix [4]byte
	if _, err := io.ReadFull(r, prefix[:]); err != nil {
		return nil, err
	}
	length := binary.BigEndian.Uint32(prefix[:])
	if length < 4 || length > MaxFrame {
		return nil, fmt.Errorf("remoting: invalid frame size %d: must be between 4 and %d bytes", length, MaxFrame)
	}
	frame := make([]byte, length)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, fmt.Errorf("remoting: truncated frame: %w", err)
	}
	return decode(frame)
}

func decode(frame []byte) (*Command, error) {
	encoding := frame[0]
	headerLength := binary.BigEndian.Uint32(frame) & 0xFFFFFF
	body := frame[4:]
	if int(headerLength) > len(body) {
		return nil, fmt.Errorf("remoting: header size %d is too large for a frame of %d bytes", headerLength, len(frame))
	}
	c := &Command{Body: body[headerLength:]}
	var err error
	switch encoding {
	case 0:
		err = json.Unmarshal(body[:headerLength], c)
	case 1:
		err = decodeBinary(body[:headerLength], c)
	default:
		err = fmt.Errorf("unsupported encoding %d: must be 0 (JSON) or 1 (binary)", encoding)
	}
	if err != nil {
		return nil, fmt.Errorf("remoting: header: %w", err)
	}
	return c, nil
}
