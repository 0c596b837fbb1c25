package rmqadmin_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestADamagedMessageIsReportedAndTheNextIsRead(t *testing.T) {
	t.Parallel()
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{})
	if err != nil {
		t.Fatal(err)
	}
	intact := append(make([]byte, 84), "\x00\x00\x00\x04body\x06orders\x00\x07KEYS\x01a\x02"...)
	intact[3] = byte(len(intact))
	intact[41] = 9 // Its publisher has forged a born time that JSON cannot hold.
	for name, damage := range map[string]struct {
		at       int
		value    byte
		readable int
	}{
		"the size is too large":              {0, 0xFF, 0},
		"the size is too small":              {3, 4, 0},
		"the body's length is negative":      {84, 0xFF, 1},
		"the body is too long":               {85, 1, 1},
		"the body is too short":              {87, 1, 1},
		"the topic is too long":              {92, 99, 1},
		"the topic is too short":             {92, 2, 1},
		"the properties' length is negative": {99, 0xFF, 1},
		"the properties are too short":       {100, 1, 1},
	} {
		c := newCluster(t, "a")
		c.mu.Lock()
		c.topics["a"]["orders"] = "1/1"
		c.stored = slices.Concat(intact, intact)
		c.stored[damage.at] = damage.value
		c.mu.Unlock()
		b := rmqadmin.NewBroker(l, []string{c.nameServer}, patient)
		read := 0
		count := func(m inspect.Message) bool {
			if _, err := m.Sent.MarshalJSON(); err != nil {
				t.Error(err)
			}
			read++
			return true
		}
		queue := inspect.Queue{Topic: "orders", Name: "a/0", End: 2}
		_, errSearch := b.OffsetAt(t.Context(), queue, time.Now())
		for _, err := range []error{
			errSearch,
			b.Read(t.Context(), []inspect.Range{{Queue: queue, To: 2}}, count),
			b.LookUp(t.Context(), "orders", []string{"a"}, count),
		} {
			if !errors.Is(err, inspect.ErrIncomplete) || !strings.Contains(fmt.Sprint(err), "could not be read") {
				t.Errorf("%s: got %v, want that a message could not be read", name, err)
			}
		}
		if read != 2*damage.readable {
			t.Errorf("%s: got %d messages, want %d from each call", name, read, damage.readable)
		}
	}
}
