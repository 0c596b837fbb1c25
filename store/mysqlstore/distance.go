package mysqlstore

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
)

const (
	probeInterval = time.Second
	probeTries    = 8 // One quick answer proves that the server is near, but a slow one may be due to load.
)

// distanceProbe tells a distant server from one with slow commits, by timing a statement that does nothing. Batches are
// slow in both cases. More batches in flight help with a distant server, but only add work if commits are slow.
type distanceProbe struct {
	pool    *pool
	running atomic.Bool
	limit   atomic.Int64

	// While running is set, only the measuring goroutine may use these fields.
	last       time.Time
	idleClosed int64 // the pool's MaxIdleClosed at the last measurement
	share      int   // the connections that batches may take
}

// maxBatches returns how many batches may be in flight without waiting for each other. It starts a measurement in the
// background if the last one is old. It must not be called concurrently.
func (d *distanceProbe) maxBatches() int {
	if !d.running.Load() && time.Since(d.last) >= probeInterval {
		d.running.Store(true)
		d.pool.background.Go(d.measure)
	}
	return int(d.limit.Load())
}

func (d *distanceProbe) measure() {
	defer d.running.Store(false)
	stats := d.pool.db.Stats()
	most := batcher.PoolShare(stats.MaxOpenConnections)
	switch {
	case d.last.IsZero():
		d.share = most
	case stats.MaxIdleClosed > d.idleClosed: // The pool keeps too few idle connections, and reconnects all the time.
		d.share /= 2
	default:
		d.share = min(d.share+1, most)
	}
	if d.share > 1 && d.isDistant() {
		d.limit.Store(int64(d.share))
	} else {
		d.limit.Store(0)
	}
	d.idleClosed = stats.MaxIdleClosed
	d.last = time.Now()
}

// isDistant reports whether the server answers, but never quickly. A ping would not do, because proxies answer it.
func (d *distanceProbe) isDistant() bool {
	ctx, cancel := context.WithTimeout(context.Background(), probeInterval)
	defer cancel()
	conn, err := d.pool.db.Conn(ctx)
	if err != nil {
		return false
	}
	defer conn.Close()
	for range probeTries {
		sent := time.Now()
		if _, err := conn.ExecContext(ctx, "DO 0"); err != nil || time.Since(sent) < batcher.NearRoundTrip {
			return false
		}
	}
	return true
}
