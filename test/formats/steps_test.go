package formats

import (
	"context"
	"encoding/json"
	"math"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// receipt is a step result with the kinds of fields that a new encoding/json could treat differently.
type receipt struct {
	Text      string
	Chinese   int   `json:"金额"`
	FullWidth int   `json:"金额（元）"`
	Recent    int   `json:"\U0002EBF0"`
	Quoted    int64 `json:"quoted,string"`
	Omitted   []int `json:",omitempty"`
	Nil       []int
	Large     uint64
	Floats    [3]float64
	Bytes     []byte
	Array     [2]byte
	Time      time.Time
	Duration  time.Duration
	ByNumber  map[int]bool
	Any       any
	Raw       json.RawMessage
}

func newReceipt() receipt {
	return receipt{
		Text: "<a&b> \"\\\b\n\x00\u2028订单" + recentRunes, Chinese: 1, FullWidth: 2, Recent: 3, Quoted: -4,
		Large: math.MaxUint64, Floats: [3]float64{0.1, 1e21, 1e-7}, Bytes: []byte{0xff, 0}, Array: [2]byte{1, 2},
		Time: time.Date(2000, 1, 2, 3, 4, 5, 6, time.UTC), Duration: time.Second,
		ByNumber: map[int]bool{9: true, 10: false},
		Any:      map[string]any{"id": json.Number("9007199254740993"), "a": nil}, Raw: json.RawMessage(`{"b":1.0,"a":2}`),
	}
}

// deliverReceipt runs a handler that fails after one step. It returns the step's saved result, if there is one, and
// otherwise saves and returns fresh.
func deliverReceipt(t *testing.T, s store.Store, fresh receipt) (result receipt) {
	newConsumer(t, s, topics...).deliver(order("receipt"), func(ctx context.Context) error {
		var err error
		result, err = dedup.Step(ctx, "收据"+recentRunes, func(context.Context) (receipt, error) { return fresh, nil })
		expect(t, "the step's error", err, "<nil>")
		return errDown
	})
	return result
}
