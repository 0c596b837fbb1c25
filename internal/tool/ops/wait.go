package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The error in a Replay's [Result] wraps one of these if the message was sent but the key is not done.
var (
	ErrNotRun    = errors.New("sent, not yet run")
	ErrRunFailed = errors.New("sent, but its run failed")
)

var errNoneRan = errors.New("none of the messages has run yet, so no more were sent: see dedupctl stuck")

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
			s.Err = errRetried
			ended = true
		}
		finish(s.Result)
	}
	return ended
}

var errRetried = fmt.Errorf("%w and will be retried", ErrRunFailed)

// pollRun reads the record of a replayed key, sets s.Err from it, and reports whether the handler has finished.
func (w replayWaiter) pollRun(ctx context.Context, s *keyChange) (ended bool) {
	r, err := w.reader.record(ctx, s.Entry.Key)
	switch status := entryOf(s.Entry.Key, r, nil).Status; {
	case err != nil:
		//nolint:errorlint // A failed read is not the result of the run.
		s.Err = fmt.Errorf("%w as far as can be determined: %v", ErrNotRun, err)
	case status == Done && conflicts(s.message, r):
		s.Err = fmt.Errorf("%w, because a message with a different fingerprint ran first", ErrRunFailed)
	case status == Done:
		s.Err = nil
	case status == Dead:
		s.Err = fmt.Errorf("%w, and it is now a dead letter", ErrRunFailed)
	case status == Running:
		s.Err = fmt.Errorf("%w to completion: a consumer is running it", ErrNotRun)
	case r.Status == store.StatusRetrying && r.Runs > s.runs:
		s.Err = errRetried
	default:
		s.Err = ErrNotRun
	}
	return !errors.Is(s.Err, ErrNotRun)
}

// failedSince reports whether a consumer has saved a handler error in the key's metadata since the replay. A failed
// transaction rolls the record back, so that metadata is the only trace of the failure.
func (w replayWaiter) failedSince(ctx context.Context, s *keyChange) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if s.Err != ErrNotRun { //nolint:errorlint // If it is wrapped, the key is running or the store is down.
		return false
	}
	since := time.Since(s.sent)
	metadata, _ := w.store.GetMetadata(ctx, []string{status.KeyGroup(s.Entry.Key)}) // after an error, assume no run
	return slices.ContainsFunc(metadata, func(n store.Metadata) bool {
		return n.Name == status.MetaError && n.Age < since
	})
}
