package dedup_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestHandlerIsNotifiedOfTransactionOutcome(t *testing.T) {
	t.Parallel()
	failed := func(class store.ErrorClass) error {
		return &store.Error{Driver: "test", Op: "transact", Class: class, Err: errBoom}
	}
	for name, c := range map[string]struct {
		handler func(context.Context) error
		commit  error
		want    dedup.TxEnd
	}{
		"committed":                        {succeed, nil, dedup.TxCommitted},
		"the handler failed":               {fail, nil, dedup.TxRolledBack},
		"the handler panicked":             {func(context.Context) error { panic("out") }, nil, dedup.TxRolledBack},
		"the effect was there":             {alreadyDone, nil, dedup.TxRolledBack},
		"the commit failed":                {succeed, failed(store.NotApplied), dedup.TxRolledBack},
		"the commit's reply was lost":      {succeed, failed(store.MaybeApplied), dedup.TxUnknown},
		"the commit failed for good":       {succeed, failed(store.NotRetryable), dedup.TxUnknown},
		"the commit failed without a word": {succeed, errBoom, dedup.TxUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLedger(t)
				l.db.commit = func() error { return c.commit }
				var ends []dedup.TxEnd
				l.deliver(t, short(), func(ctx context.Context) error {
					hook := func(e dedup.TxEnd) {
						ends = append(ends, e)
						if err := ctx.Err(); err != nil {
							t.Errorf("the handler's context: got %v, want it still usable", err)
						}
					}
					for range 2 {
						if err := dedup.AfterTx(ctx, hook); err != nil {
							t.Error(err)
						}
					}
					return c.handler(ctx)
				})
				if len(ends) != 2 || ends[0] != c.want || ends[1] != c.want {
					t.Errorf("got %v, want %v twice", ends, c.want)
				}
			})
		})
	}
}

func alreadyDone(context.Context) error { return dedup.AlreadyDone(errBoom) }

func TestTransactionOwnerIDMatchesItsRecord(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t)
		var token store.Owner
		committed := false
		l.deliver(t, short(), func(ctx context.Context) (err error) {
			token = contract.TxRecordFrom(ctx).Owner
			err = dedup.AfterTx(ctx, func(dedup.TxEnd) {
				record, err := l.db.Get(t.Context(), key("1"))
				committed = err == nil && record.Status == store.StatusDone
			})
			return err
		})
		record, err := l.db.Get(t.Context(), key("1"))
		if err != nil || record.Owner != token || token.IsZero() {
			t.Errorf("got %v of %+v, %v, want the token of the record", token, record, err)
		}
		if !committed {
			t.Error("called before the commit")
		}
	})
}

// Otherwise anyone who finds the record would assume that the transaction was committed.
func TestRolledBackOwnerIDCompletesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t)
		var token store.Owner
		r := l.deliver(t, short(), func(ctx context.Context) error {
			token = contract.TxRecordFrom(ctx).Owner
			return dedup.AlreadyDone(errBoom)
		})
		want(t, r, dedup.Skipped, nil)
		record, err := l.db.Get(t.Context(), key("1"))
		if err != nil || record.Status != store.StatusDone || record.Owner == token || record.Owner.IsZero() {
			t.Errorf("got %+v, %v, want it done by a token other than %v", record, err, token)
		}
	})
}

func TestOnlyARunningTransactionHasAnEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t)
		never := func(dedup.TxEnd) { t.Error("called") }
		rejected := func(where string, ctx context.Context) {
			t.Helper()
			if err := dedup.AfterTx(ctx, never); !errors.Is(err, dedup.ErrNotInTx) {
				t.Errorf("%s: got %v, want %v", where, err, dedup.ErrNotInTx)
			}
		}
		rejected("outside of a handler", t.Context())
		var late context.Context
		l.deliver(t, short(), func(ctx context.Context) error {
			late = ctx
			err := dedup.AfterTx(ctx, func(dedup.TxEnd) { rejected("at the end", ctx) })
			return err
		})
		rejected("after the end", late)
		_, err := l.Do(t.Context(), key("2"), short(), func(ctx context.Context) error {
			rejected("in a handler with a claim", ctx)
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestAPanicAfterATransactionChangesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t)
		var log bytes.Buffer
		g, err := dedup.New(l.db, dedup.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		l.Guard = g
		called := false
		r := l.deliver(t, short(), func(ctx context.Context) error {
			err := dedup.AfterTx(ctx, func(dedup.TxEnd) { panic("out") })
			errToo := dedup.AfterTx(ctx, func(dedup.TxEnd) { called = true })
			return errors.Join(err, errToo)
		})
		want(t, r, dedup.Ran, nil)
		if !called {
			t.Error("the second was not called")
		}
		if !strings.Contains(log.String(), "dedup: handler panicked: out") {
			t.Errorf("got the log %s, want the panic", log.String())
		}
	})
}
