package consume

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// counter counts delivery outcomes for the final log line, and running commands so that shutdown can wait for them.
type counter struct {
	started time.Time // when the consumer started

	mu       sync.Mutex // guards what follows
	outcomes map[dedup.Outcome]int
	running  int
	ended    chan struct{} // closed and replaced whenever a run ends
}

func newCounter() *counter {
	return &counter{outcomes: map[dedup.Outcome]int{}, ended: make(chan struct{})}
}

// start records that an --exec command has started, so that wait blocks until its result is in the store.
func (c *counter) start() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running++
}

// Observe counts a delivery. The engine calls it after the result was recorded.
func (c *counter) Observe(_ context.Context, e dedup.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outcomes[e.Outcome]++
	if e.Outcome == dedup.Ran || e.HandlerFailed || dedup.IsNotStarted(e.Err) {
		c.running--
		close(c.ended)
		c.ended = make(chan struct{})
	}
}

// wait returns when the results of all started --exec commands are in the store, or when ctx is done.
func (c *counter) wait(ctx context.Context) {
	for {
		c.mu.Lock()
		running := c.running
		ended := c.ended
		c.mu.Unlock()
		if running <= 0 {
			return
		}
		select {
		case <-ended:
		case <-ctx.Done():
			return
		}
	}
}

// summary returns the counts and the running time as attributes of a log line.
func (c *counter) summary() (attrs []any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, o := range []dedup.Outcome{dedup.Ran, dedup.Skipped, dedup.Deferred, dedup.Failed, dedup.Dead} {
		attrs = append(attrs, o.String(), c.outcomes[o])
	}
	return append(attrs, "seconds", math.Round(time.Since(c.started).Seconds()*1000)/1000)
}
