package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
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
	for isLast := c.Wait < 0; !isLast && len(sent) > 0 && ctx.Err() == nil; {
		c.OnPhase(Waiting, len(sent))
		sleep.For(ctx, min(pollInterval, time.Until(end)))
		isLast = !time.Now().Before(end)
		sent = slices.DeleteFunc(w.poll(ctx, sent, end, isLast), func(s *keyChange) bool {
			if errors.Is(s.Err, catalog.NotRun) {
				return false
			}
			ended = true
			finish(s.Result)
			return true
		})
	}
	_ = readEach(len(sent), func(i int) error { // It returns no error.
		if c.Wait >= 0 && w.failedSince(ctx, sent[i]) {
			sent[i].Err = catalog.RunRetried
		}
		return nil
	})
	for _, s := range sent {
		ended = ended || errors.Is(s.Err, catalog.RunRetried)
		finish(s.Result)
	}
	return ended
}

// poll updates the errors of the changes, and returns the changes in the order for the next poll. One call finds the
// keys that are done. Each other key needs a call of its own, so they take turns, except in the last poll.
func (w replayWaiter) poll(ctx context.Context, sent []*keyChange, end time.Time, isLast bool) []*keyChange {
	done, others := w.findDone(ctx, sent)
	n := len(others)
	if !isLast {
		n = min(n, batchSize)
	}
	_ = readEach(n, func(i int) error { // It returns no error.
		if ctx.Err() == nil && time.Since(end) <= callTimeout {
			w.pollRun(ctx, others[i])
		}
		return nil
	})
	return slices.Concat(done, others[n:], others[:n])
}

// findDone clears the errors of the changes whose keys are done without a conflict, and separates them from the others.
func (w replayWaiter) findDone(ctx context.Context, sent []*keyChange) (done, others []*keyChange) {
	queries := make([]store.DoneQuery, len(sent))
	for i, s := range sent {
		queries[i].Key = s.Entry.Key
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	contract.WithoutLayers(w.store).LookUp(call, queries) // A cache may still have the key's earlier run.
	for i, s := range sent {
		switch q := queries[i]; {
		case q.Err == nil && q.ExpiresIn > 0 && !s.message.Fingerprint.ConflictsWith(q.Fingerprint):
			s.Err = nil
			done = append(done, s)
			continue
		case q.Err != nil && ctx.Err() == nil:
			s.Err = catalog.RunUnknown.With(catalog.Quoted{Err: q.Err})
		}
		others = append(others, s)
	}
	return done, others
}

// pollRun reads the record of a replayed key, and sets s.Err from it.
func (w replayWaiter) pollRun(ctx context.Context, s *keyChange) {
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
}

// failedSince reports whether a consumer has saved a handler error in the key's metadata since the replay. A failed
// transaction rolls the record back, so that metadata is the only trace of the failure. Each key has a call of its own,
// because an age is only as exact as its call is short.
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
