package broker

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// maxPlainBody bounds the memory that one compressed message can take.
const maxPlainBody = 64 << 20

// Decompress unpacks an lz4 or zstd message body. It is the RocketMQ listener's Options.Decompress.
func Decompress(codec string, body []byte) ([]byte, error) {
	var r io.Reader
	switch codec {
	case "lz4":
		r = lz4.NewReader(bytes.NewReader(body))
	case "zstd":
		decoder, err := zstd.NewReader(bytes.NewReader(body), zstd.WithDecoderConcurrency(1),
			zstd.WithDecoderMaxMemory(maxPlainBody))
		if err != nil {
			return nil, err
		}
		defer decoder.Close()
		r = decoder
	default:
		return nil, errors.New("dedupctl supports only zlib, lz4 and zstd: configure the producer to use one of them")
	}
	plain, err := io.ReadAll(io.LimitReader(r, maxPlainBody+1))
	if len(plain) > maxPlainBody {
		return nil, fmt.Errorf("the decompressed body is larger than %d bytes", maxPlainBody)
	}
	return plain, err
}
