package pairs

// This file has what a user writes: the settings, the handler, the key function and the Verifier.

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	retries        = 6
	maxAttempts    = 2
	retryDelay     = 100 * time.Millisecond
	requestedDelay = 400 * time.Millisecond // for RetryAfter
)

var (
	retryDelays = slices.Repeat([]time.Duration{retryDelay}, retries)
	errFailure  = errors.New("failure")

	storeDownActions = map[string]dedup.StoreDownAction{
		"wait": dedup.WaitForStore, "retry": dedup.RetryLater, "run": dedup.RunUnprotected,
	}
)

func (s *scenario) topic(name string) key.Topic {
	t := key.Topic{Name: name, Key: key.Func(s.customKey)}
	t.MissingKey, _ = key.ParseMissing(s.testCase["MissingKey"]) // The error for "default" leaves the zero value.
	t.Policy.OnStoreDown = storeDownActions[s.testCase["OnStoreDown"]]
	if s.is("Key", "JSON") {
		t.Key = key.JSON("no")
	}
	if s.is("Key", "Keys") {
		t.Key = key.Keys()
	}
	if s.is("Fingerprint", "dead_letter", "skip") {
		t.Fingerprint = key.JSON("amount")
	}
	if s.is("Fingerprint", "skip") {
		t.Policy.OnConflict = dedup.SkipConflict
	}
	if s.shadow() {
		t.Policy.Mode = dedup.Shadow
	}
	if s.is("MaxAttempts", "2") {
		t.Policy.MaxAttempts = maxAttempts
	}
	if !s.is("Verifier", "none") {
		t.Policy.Verifier = s.verify
	}
	return t
}

// fingerprint returns the listener's fingerprint, which its topics inherit.
func (s *scenario) fingerprint() *key.Extractor {
	if s.is("Fingerprint", "the body, for all topics") {
		return key.Body()
	}
	return nil
}

func (s *scenario) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// guard returns options with long timeouts, so that a busy machine does not look like a store outage. A case with an
// outage keeps the shortest claim timeout, because on_store_down applies only after that timeout.
func (s *scenario) guard() dedup.Options {
	o := dedup.Options{
		Observer: dedup.ObserverFunc(s.observe), CallTimeout: 10 * time.Second,
		NoErrorText: s.is("error text", "not saved"),
	}
	if s.is("outage", "yes") {
		o.CallTimeout = settings.ClaimTimeout / 2
	}
	return o
}

// observe records a delivery. An outage ends with the first delivery that has not waited for the store.
func (s *scenario) observe(_ context.Context, e dedup.Event) {
	s.checkNotPaused("a delivery", e.Key.Topic)
	if e.Outcome == dedup.Deferred && errors.Is(e.Err, errOutage) {
		s.record(outageAction + "retry")
		s.down.Store(false)
		return
	}
	if e.Unprotected && s.count(rejectedClaims) > 0 {
		s.record(outageAction + "run")
		s.down.Store(false)
	}
	if e.Outcome == dedup.Dead {
		s.record(deadOutcomes)
	}
	if e.Outcome.Finished() {
		s.record(finished + e.Property("id"))
		return
	}
	s.record(failed + e.Property("id"))
}

// storeIsDown is called for each claim. If messages are to wait, the outage ends some time after their claim timeout.
func (s *scenario) storeIsDown(k store.Key) bool {
	s.checkNotPaused("a claim", k.Topic)
	if !s.down.Load() {
		return false
	}
	// A listener claims the counter or the dead-letter record of a message before it reports the failure.
	afterFailure := s.count(failed+subject) > 0 || strings.Contains(k.Tag, "#")
	s.record(rejectedClaims)
	// With every setting, an ordered queue waits for the store before it publishes a dead letter.
	waits := s.storeDownAction() == "wait" || (s.orderly() && afterFailure)
	return !waits || time.Since(s.times(rejectedClaims)[0]) < settings.ClaimTimeout+time.Second
}

func (s *scenario) customKey(m *key.Message) (string, error) {
	if s.is("Key", "custom, asks for a retry") && m.Property("id") == subject {
		// The orderly listener ignores the error of a call that comes before the client has delivered the message.
		early := s.orderly() && m.Property("CONSUME_START_TIME") == ""
		if early || s.record(keyCalls) == 1 {
			return "", dedup.RetryAfter(errFailure, requestedDelay)
		}
	}
	var order struct{ No string }
	err := json.Unmarshal(m.Body, &order)
	if s.is("Key", "custom, changes the message") {
		clear(m.Body)
	}
	return order.No, err
}

// verify returns the result that the case specifies for the subject. The work of the other messages has not happened.
func (s *scenario) verify(_ context.Context, k store.Key) (dedup.Verdict, error) {
	if !strings.HasSuffix(k.Topic, payments) || k.ID == "B" || k.ID == "C" || slices.Contains(triggers, k.ID) {
		return dedup.NotHappened, nil
	}
	call := s.record(verifierCalls)
	switch {
	case s.is("Verifier", "happened"):
		return dedup.Happened, nil
	case s.is("Verifier", "fails once") && call == 1:
		return dedup.Unknown, errFailure
	}
	return dedup.NotHappened, nil
}

// handle is the handler of every topic. m has the topic that the handler was registered for. change overwrites the
// client's message.
func (s *scenario) handle(ctx context.Context, tx *sql.Tx, m message, change func()) error {
	s.checkUnchanged("a handler", m)
	s.checkNotPaused("a run", m.topic)
	if m.topic == payments && s.pauseAfter() > 0 {
		if err := s.callBank(ctx, tx, m.id); err != nil {
			return err
		}
	}
	first := s.recordRun(ctx, m.id)
	if m.id == paymentRetry && first {
		return errFailure
	}
	if m.id == previous {
		s.down.Store(s.is("outage", "yes"))
	}
	if m.id != subject {
		return nil
	}
	if err := s.work(ctx, tx); err != nil {
		return err
	}
	switch {
	case s.is("code", "fails"), s.is("code", "fails once") && first:
		return errFailure
	case s.is("code", "RetryAfter once") && first:
		return dedup.RetryAfter(errFailure, requestedDelay)
	case s.is("code", "NotStarted once") && first:
		return dedup.NotStarted(errFailure)
	case s.is("code", "NotStarted joined"):
		return errors.Join(dedup.NotStarted(errFailure), errFailure)
	case s.is("code", "Permanent"):
		return dedup.Permanent(errFailure)
	case s.is("code", "panics"):
		panic("failure")
	case s.is("code", "changes the message"):
		change()
		return errFailure
	}
	return nil
}

// forEach returns a handler for a batch that calls handle for each message, until that fails.
func forEach[M any](handle func(context.Context, *sql.Tx, M) error) func(context.Context, *sql.Tx, []M) error {
	return func(ctx context.Context, tx *sql.Tx, messages []M) error {
		defer clear(messages) // The slice belongs to the handler.
		for _, m := range messages {
			if err := handle(ctx, tx, m); err != nil {
				return err
			}
		}
		return nil
	}
}

// recordRun records a run, and reports whether it is the message's first. A run in the transaction of a batch counts
// only if it is committed. A rollback must leave the message all its attempts.
func (s *scenario) recordRun(ctx context.Context, id string) (first bool) {
	if ctx.Value(inBatchTx{}) == nil {
		return s.record(runs+id) == 1
	}
	shared := s.record(batchTxRuns + id)
	err := dedup.AfterTx(ctx, func(end dedup.TxEnd) {
		if end != dedup.TxRolledBack {
			s.record(runs + id)
		}
	})
	if err != nil || shared > s.count(failed+id)+1 {
		s.t.Errorf("rule 2: %s has run in %d batches (%v), want at most one for each delivery", id, shared, err)
	}
	return s.count(runs+id) == 0
}

// work has the subject's effect: it inserts a row, or calls a step.
func (s *scenario) work(ctx context.Context, tx *sql.Tx) (err error) {
	step := func(context.Context) (int, error) { return s.record(stepCalls), nil }
	insert := func(ctx context.Context, tx *sql.Tx) (int, error) {
		// The databases have no common placeholder.
		_, err := tx.ExecContext(ctx, "INSERT INTO effects VALUES ('"+s.group+"')")
		return 1, err
	}
	switch {
	case s.inTx():
		err = dedup.AfterTx(ctx, func(end dedup.TxEnd) {
			if end != dedup.TxRolledBack {
				s.record(commits)
			}
		})
		if err == nil {
			_, err = insert(ctx, tx)
		}
	case s.is("handler", "Step"):
		_, err = dedup.Step(ctx, "pay", step)
	case s.is("handler", "StepOnce"):
		_, err = dedup.StepOnce(ctx, "pay", step)
	case s.is("handler", "StepTx"):
		_, err = dedup.StepTx(ctx, "pay", insert)
	case s.is("handler", "undecodable Step"):
		_, err = dedup.Step(ctx, "pay", func(context.Context) ([]error, error) {
			s.record(stepCalls)
			return []error{errFailure}, nil
		})
	}
	return err
}
