package layeredstore

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// doubt is when the index may have lost records last.
type doubt struct{ latest atomic.Pointer[time.Time] }

func (d *doubt) note(at time.Time) {
	for {
		known := d.latest.Load()
		if known != nil && !known.Before(at) || d.latest.CompareAndSwap(known, &at) {
			return
		}
	}
}

// within reports whether that was less than t ago.
func (d *doubt) within(t time.Duration) bool {
	at := d.latest.Load()
	return at != nil && time.Since(*at) < t
}

// watched is an index that is a Pulser. It notes the doubts that a pulse brings or finds.
type watched struct {
	store.Store
	pulser store.Pulser
	doubt  *doubt
}

// Unwrap returns the index.
func (w *watched) Unwrap() store.Store { return w.Store }

// Heartbeat passes the pulse on to the index.
func (w *watched) Heartbeat(ctx context.Context, p store.Heartbeat) ([]store.HeartbeatReply, error) {
	if p.LossSuspected {
		w.doubt.note(time.Now())
	}
	beats, err := w.pulser.Heartbeat(ctx, p)
	for _, b := range beats {
		if b.SinceLossSuspected >= 0 {
			w.doubt.note(time.Now().Add(-b.SinceLossSuspected))
		}
	}
	return beats, err
}
