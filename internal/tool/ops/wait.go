package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// pollInterval is how often a replay polls the store to see whether its messages have run.
const pollInterval = 250 * time.Millisecond

// replayWaiter determines the outcome of replayed messages.
type replayWaiter struct {
	reader reader
	store  store.Store
}

// waitForRuns polls the records of replayed messages until their handlers have finished or Change.Wait has passed, and
// passes each key's result to finish. It reports whether any handler has finished.
func (w replayWaiter) waitForRuns(ctx context.Context, c Change, sent []*keyChange, finish func(Result)) (ended bool) {
	end := time.Now().Add(cmp.Or(c.Wait, settings.ReplayWait))
	for len(sent) > 0 && ctx.Err() == nil && time.Now().Before(end) {
		sleep.For(ctx, min(pollInterval, time.Until(end)))
		sent = slices.DeleteFunc(sent, func(s *keyChange) bool {
			if ctx.Err() != nil || time.Since(end) > callTimeout || !w.pollRun(ctx, s) {
				return false
			}
			ended = true
			finish(s.Result)
			return true
		})
	}
	for _, s := range sent {
		if c.Wait >= 0 && w.failedSince(ctx, s) {
			s.Err = catalog.RunRetried
			ended = true
		}
		finish(s.Result)
	}
	return ended
}

// pollRun reads the record of a replayed key, sets s.Err from it, and reports whether the handler has finished.
func (w replayWaiter) pollRun(ctx context.Context, s *keyChange) (ended bool) {
	r, err := w.reader.record(ctx, s.Entry.Key)
	switch status := entryOf(s.Entry.Key, r, nil).Status; {
	case err != nil:
		s.Err = catalog.RunUnknown.With(catalog.Quoted{Err: err}) // A failed read is not the result of the run.
	case status == Done && conflicts(s.message, r):
		s.Err = catalog.RunConflict
	case status == Done:
		s.Err = nil
	case status == Dead:
		s.Err = catalog.RunDead
	case status == Running:
		s.Err = catalog.RunUnfinished
	case r.Status == store.StatusRetrying && r.Runs > s.runs:
		s.Err = catalog.RunRetried
	default:
		s.Err = catalog.RunPending
	}
	return !errors.Is(s.Err, catalog.NotRun)
}

// failedSince reports whether a consumer has saved a handler error in the key's metadata since the replay. A failed
// transaction rolls the record back, so that metadata is the only trace of the failure.
func (w replayWaiter) failedSince(ctx context.Context, s *keyChange) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if !errors.Is(s.Err, catalog.RunPending) { // Otherwise the key is running or the store is down.
		return false
	}
	since := time.Since(s.sent)
	metadata, _ := w.store.GetMetadata(ctx, []string{status.KeyGroup(s.Entry.Key)}) // after an error, assume no run
	return slices.ContainsFunc(metadata, func(n store.Metadata) bool {
		return n.Name == status.MetaError && n.Age < since
	})
}
