package rmqtest

import "fmt"

type batchItem struct {
	flag       int32
	body       []byte
	properties properties
}

// decodeBatch splits the body of a batch send into its messages, without copying their bodies.
func decodeBatch(body []byte) ([]batchItem, error) {
	var items []batchItem
	r := reader{rest: body}
	for len(r.rest) > 0 {
		before := len(r.rest)
		size := r.uint32()
		r.bytes(4 + 4) // magic code and checksum, which producers leave empty
		p := batchItem{flag: int32(r.uint32())}
		p.body = r.bytes(int64(r.uint32()))
		p.properties = properties(r.bytes(int64(r.uint16())))
		if r.short {
			return nil, errShort
		}
		if took := before - len(r.rest); int64(size) != int64(took) {
			return nil, fmt.Errorf("rmqtest: a message of a batch has %d bytes and says %d", took, size)
		}
		items = append(items, p)
	}
	return items, nil
}
