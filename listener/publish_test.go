package listener_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// coldProducer fails as the real one can while its first call looks for the route.
type coldProducer struct{ calls, sent atomic.Int64 }

func (p *coldProducer) SendSync(context.Context, ...*primitive.Message) (*primitive.SendResult, error) {
	if p.calls.Add(1) > 1 && p.sent.Load() == 0 {
		return nil, errors.New("route info not found")
	}
	time.Sleep(time.Second)
	p.sent.Add(1)
	return &primitive.SendResult{}, nil
}

func TestOnlyTheFirstMessageToATopicIsSentAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := &coldProducer{}, time.Now()
		r := newRig(t, listener.Options{BatchSize: 2, Producer: p})
		var all sync.WaitGroup
		for _, id := range []string{"1", "2", "3"} {
			all.Go(func() { consume(t, r.Each(permanent), orders(id+"a", id+"b")...) })
		}
		all.Wait()
		if got, took := p.sent.Load(), time.Since(began); got != 6 || took.Round(time.Second) != 3*time.Second {
			t.Errorf("got %d dead letters in %v, want 6 in 3s", got, took)
		}
	})
}
