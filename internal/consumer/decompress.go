package consumer

import (
	"bytes"
	"errors"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ErrCompressed is wrapped in [Message].Err if the body of a RocketMQ message cannot be decompressed.
var ErrCompressed error = compressedError{}

type compressedError struct{}

func (compressedError) Error() string { return "the body is compressed" }

// Is matches store.ErrInvalid, so that package dedup logs this failure at the error level.
func (compressedError) Is(target error) bool { return target == store.ErrInvalid }

// Decompress calls the user's Options.Decompress, which may be nil, with a copy of the body. It turns a panic into an
// error.
func Decompress(f func(codec string, body []byte) ([]byte, error), codec string, body []byte) (_ []byte, err error) {
	if f == nil {
		return nil, errors.New("set Options.Decompress, or have the producer use rocketmq.message.compressType=ZLIB")
	}
	defer func() {
		if v := recover(); v != nil {
			err = &dedup.PanicError{Value: v}
		}
	}()
	return f(codec, bytes.Clone(body))
}
