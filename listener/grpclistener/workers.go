package grpclistener

import (
	"log/slog"
	"sync/atomic"
	"time"
)

// maxAside is how many paused messages of a topic may wait without a worker.
const maxAside = 256

// workers limits a topic's running handlers to Options.Parallel, and notices when all of them hang. It is safe for
// concurrent use.
type workers struct {
	slots       chan struct{} // a semaphore
	aside       chan struct{} // a semaphore for the paused messages that wait without a worker
	log         *slog.Logger
	storeIsDown func() bool

	hung   atomic.Int64 // how many workers are in a handler or a Verifier that has exceeded MaxConsumeTime
	warned atomic.Bool  // no hung worker has returned since the latest warning
}

func (r *run) newWorkers(topic string) *workers {
	return &workers{
		slots:       make(chan struct{}, r.options.Parallel),
		aside:       make(chan struct{}, maxAside),
		log:         r.consumer.Log.With("consumerGroup", r.group, "topic", topic),
		storeIsDown: func() bool { return r.consumer.Health.StoreIsDown(r.closing) },
	}
}

// watch counts a worker as hung from the end of limit until returned is called.
func (w *workers) watch(limit time.Duration) (returned func()) {
	timer := time.AfterFunc(limit, func() { w.hung.Add(1) })
	return func() {
		if !timer.Stop() {
			w.hung.Add(-1)
			w.warned.Store(false)
		}
	}
}

// checkAllHung reports whether every worker is hung, and logs a warning when it first finds that. It returns false
// during a store outage, in which a handler may only be waiting to save a step.
func (w *workers) checkAllHung() bool {
	if w.hung.Load() < int64(cap(w.slots)) || w.storeIsDown() {
		return false
	}
	if w.warned.CompareAndSwap(false, true) {
		w.log.Warn("dedup: all handlers of this topic have exceeded MaxConsumeTime, so its messages are left to other " +
			"instances: restart this instance, and pass ctx to every call that can block")
	}
	return true
}
