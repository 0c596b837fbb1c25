package brokertest

import (
	"context"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ClaimNextEarly is the scenario of an ordered listener that claims the second message while it records the first. The
// second handler must wait for that record. The topic must exist.
func ClaimNextEarly(f *Fixture) {
	f.Must(f.Consume().Stop())
	ids := f.SendOrders("early", 2)
	records := &heldCompletes{Store: f.Store, resume: make(chan struct{})}
	resume := sync.OnceFunc(func() { close(records.resume) })
	defer resume()
	f.Store = records
	f.Options.Guard.CallTimeout = time.Hour
	f.Handle = func(ctx context.Context, m Message, _ int) error {
		if running, _ := dedup.FromContext(ctx); running.Attempt != 1 {
			f.Errorf("%s runs as attempt %d, want 1", m.Headers[IDHeader], running.Attempt)
		}
		return nil
	}
	f.Consume()
	f.Await("the release of the second message's early claim", func() bool {
		_, ok := records.released.Load(ids[1])
		return ok
	})
	if f.Runs()[ids[1]] > 0 {
		f.Error("the second message has run before the first was recorded")
	}
	resume()
	f.AwaitRuns(1, ids...)
}

// heldCompletes is a store that completes no key until resume is closed.
type heldCompletes struct {
	store.Store
	resume   chan struct{}
	released sync.Map // its keys are business IDs
}

func (s *heldCompletes) Unwrap() store.Store { return s.Store }

func (s *heldCompletes) Settle(ctx context.Context, settlements []store.Settlement) {
	for _, one := range settlements {
		switch one.End {
		case store.Complete:
			<-s.resume
		case store.Release:
			s.released.Store(one.Key.ID, nil)
		}
	}
	s.Store.Settle(ctx, settlements)
}
