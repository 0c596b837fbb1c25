package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	limits "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// The names in every key. They have a usual length, because the size of a record can depend on it.
const (
	orderGroup = "order-consumer"
	orderTopic = "TopicOrder"
	orderTag   = "paid"
)

// retryDelay is how long a batch waits for its next delivery, usually because one of its keys was running.
const retryDelay = 10 * time.Millisecond

// orderID returns the business key with the number n.
func (s workload) orderID(n int) string {
	if s.Keys == risingKeys {
		return fmt.Sprintf("2026%016d", n)
	}
	sum := sha256.Sum256([]byte(strconv.Itoa(n)))
	return fmt.Sprintf("%x-%x-%x-%x-%x", sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:16])
}

// traffic replaces the broker: it creates messages, passes them to a callback, and retries those that fail.
// Its handler counts lost and repeated keys without asking the store.
type traffic struct {
	settings
	callback listener.Callback
	running  chan struct{} // a semaphore, so that retries do not add to the number of callbacks
	first    int           // the number of its first key

	// original returns which of the n keys so far a duplicate repeats, or a negative number for a key that was done
	// before first. With nil there are no duplicates.
	original func(n int) int

	mu       sync.Mutex // guards the fields below
	done     []bool     // for each key, whether it has succeeded
	messages int        // without retries
	again    int        // successes after the first of a key
}

// newTraffic connects the consumer that s names to its store, until ctx ends.
func newTraffic(ctx context.Context, s settings, first int) (*traffic, error) {
	t := &traffic{settings: s, first: first, running: make(chan struct{}, s.Callbacks)}
	var err error
	t.callback, _, err = newCallback(ctx, s.workload, new(roundTrips), t.handle)
	return t, err
}

// run sends messages for the given time, and returns when each of them is acknowledged or out of retries.
func (t *traffic) run(ctx context.Context, duration time.Duration) {
	started := time.Now()
	_, before := t.counts()
	var callers sync.WaitGroup
	for range t.Callbacks {
		callers.Go(func() {
			for ctx.Err() == nil && time.Since(started) < duration {
				batch, earlier := t.nextBatch()
				if t.Rate > 0 {
					due := time.Duration(earlier-before) * time.Second / time.Duration(t.Rate)
					sleep.For(ctx, due-time.Since(started))
				}
				t.deliver(ctx, batch, &callers)
			}
		})
	}
	callers.Wait()
}

// nextBatch creates the messages for one callback. It also returns the number of earlier messages.
func (t *traffic) nextBatch() (batch []*primitive.MessageExt, earlier int) {
	keys := make([]int, t.Batch)
	t.mu.Lock()
	for i := range keys {
		keys[i] = len(t.done)
		if t.original != nil && keys[i] > 0 && rand.IntN(100) < t.DuplicatePercent {
			keys[i] = t.original(len(t.done))
		} else {
			t.done = append(t.done, false)
		}
	}
	earlier = t.messages
	t.messages += len(keys)
	t.mu.Unlock()
	for i, key := range keys {
		m := &primitive.MessageExt{MsgId: strconv.Itoa(earlier + i)}
		m.Topic = orderTopic
		orderNo := t.orderID(t.first + key)
		m.Body = body(t.Size, earlier+i, key, orderNo)
		m.WithTag(orderTag).WithKeys([]string{orderNo})
		batch = append(batch, m)
	}
	return batch, earlier
}

// deliver passes a batch to the callback. If that fails, it starts a goroutine that delivers the batch again later.
func (t *traffic) deliver(ctx context.Context, batch []*primitive.MessageExt, retries *sync.WaitGroup) {
	t.running <- struct{}{}
	result, err := t.callback(ctx, batch...)
	<-t.running
	succeeded := err == nil && result == consumer.ConsumeSuccess
	if succeeded || batch[0].ReconsumeTimes == limits.RocketMQMaxReconsumeTimes {
		return
	}
	for _, m := range batch {
		m.ReconsumeTimes++
	}
	retries.Go(func() {
		sleep.For(ctx, retryDelay)
		t.deliver(ctx, batch, retries)
	})
}

func (t *traffic) handle(_ context.Context, m *primitive.MessageExt) error {
	_, key := parseBody(m.Body)
	t.mu.Lock()
	defer t.mu.Unlock()
	if key < 0 || t.done[key] {
		t.again++
		return nil
	}
	t.done[key] = true
	return nil
}

// counts returns the number of different keys and of messages so far.
func (t *traffic) counts() (keys, messages int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.done), t.messages
}

// check returns an error if a key never succeeded, or did so twice. Call it after run.
func (t *traffic) check() error {
	lost := 0
	for _, done := range t.done {
		if !done {
			lost++
		}
	}
	if lost > 0 || (t.again > 0 && t.Candidate != plainName) {
		return fmt.Errorf("%d keys were lost, and %d ran again", lost, t.again)
	}
	return nil
}
