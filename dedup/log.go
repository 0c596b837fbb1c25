package dedup

import (
	"context"
	"errors"
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/loglimit"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// logger writes the guard's log lines. It rate-limits those that repeat, and survives a log handler that panics.
type logger struct {
	out     *slog.Logger
	limiter loglimit.Limiter[lineKind]
}

// lineKind identifies a group of log lines that share one rate limit.
type lineKind struct {
	subject lineSubject
	class   store.ErrorClass // the class of the store error, if the line has one
}

type lineSubject uint8

const (
	deliveryDeferred lineSubject = iota
	deliveryRejected
	deliveryUnprotected
	storeWaitStarts
	storeWaitEnds
	watchProblem
	shadowStep
	batchTxFailed
	txQueued
	txSlow
	txLocked
)

// log writes a line, without the secrets that its errors quote.
func (l *logger) log(ctx context.Context, level slog.Level, text string, attrs ...slog.Attr) {
	defer func() { _ = recover() }() // a panic of the log handler cannot be logged
	for i, a := range attrs {
		if err, ok := a.Value.Any().(error); ok {
			attrs[i] = errortext.Attr(a.Key, err)
		}
	}
	l.out.LogAttrs(ctx, level, text, attrs...)
}

// logLimited writes a line unless one of the same kind was written recently. The next line that is written says how
// many were suppressed.
func (l *logger) logLimited(ctx context.Context, level slog.Level, kind lineKind, text string, attrs ...slog.Attr) {
	if attrs, allowed := l.limiter.Allow(kind, attrs...); allowed {
		l.log(ctx, level, text, attrs...)
	}
}

// logEndedTx logs that a handler or a step has ended its transaction. end is an error of package contract, or nil for
// no line. The line has no rate limit, because somebody may have to repair each of the keys.
func (rp *reporter) logEndedTx(ctx context.Context, k store.Key, end error) {
	if end == nil {
		return
	}
	text := "dedup: a handler ended its own transaction"
	remedy := "return all SQL errors from the handler, and do not call Begin, Commit or Rollback" +
		" (on MySQL, also avoid implicit commits such as CREATE TABLE)"
	switch {
	case errors.Is(end, contract.ErrCommitted):
		text += ", so its remaining work may be lost"
		remedy += "; if the key's data is missing, forget the key and resend its message"
	case errors.Is(end, contract.ErrUnknown):
		text += ", so its work may be incomplete or repeated"
		remedy += "; then check the key's data"
	}
	maybeSaved := errors.Is(end, contract.ErrCommitted) || errors.Is(end, contract.ErrUnknown)
	if lookUp := rp.tracker.Remedy(k); lookUp != "" && maybeSaved {
		remedy += "; " + lookUp
	}
	rp.logger.log(ctx, slog.LevelError, text,
		slog.String("key", k.String()), slog.Any("error", end), slog.String("remedy", remedy))
}

// limitedKind returns the rate-limit group for the log line of an event that a store outage or a wrong setting, such as
// a mistyped key, causes for every message. It returns false for events that must each be logged, such as a failed
// handler or a message that is out of retries.
func (e *Event) limitedKind() (lineKind, bool) {
	switch {
	case e.Conflict:
		return lineKind{}, false
	case e.Outcome == Ran && e.Unprotected && !e.Canceled && (!e.Shadow || e.Unrecorded):
		return lineKind{subject: deliveryUnprotected}, true
	case e.Outcome != Deferred || e.Unrecorded || errors.Is(e.Err, ErrExhausted):
		return lineKind{}, false
	case e.rejected:
		return lineKind{subject: deliveryRejected}, true
	case errors.Is(e.Err, protocol.ErrTooLate):
		return lineKind{deliveryDeferred, store.MaybeApplied}, true
	}
	if failed, ok := errors.AsType[*store.Error](e.Err); ok {
		return lineKind{deliveryDeferred, failed.Class}, true
	}
	return lineKind{}, false
}

// attrs returns the attributes of the event's log line. Most fields are left out when they are zero.
func (e *Event) attrs() []slog.Attr {
	attrs := []slog.Attr{
		slog.String("key", e.Key.String()),
		slog.String("outcome", e.Outcome.String()),
		slog.Duration("claim_time", e.ClaimTime),
	}
	add := func(when bool, attr slog.Attr) {
		if when {
			attrs = append(attrs, attr)
		}
	}
	add(e.Attempt > 0, slog.Int("attempt", e.Attempt))
	add(e.WaitTime > 0, slog.Duration("wait_time", e.WaitTime))
	add(e.StoreWaitTime > 0, slog.Duration("store_wait_time", e.StoreWaitTime))
	add(e.RunTime > 0, slog.Duration("run_time", e.RunTime))
	add(e.SettleTime > 0, slog.Duration("settle_time", e.SettleTime))
	add(e.RetryAfter > 0, slog.Duration("retry_after", e.RetryAfter))
	add(e.completion != 0, slog.String("completion", e.completion.String()))
	add(e.Redelivered, slog.Bool("redelivered", true))
	add(e.Fallback, slog.Bool("fallback_key", true))
	add(e.Unprotected, slog.Bool("unprotected", true))
	add(e.Shadow, slog.Bool("shadow", true))
	add(e.Shadow && e.Duplicate(), slog.Bool("duplicate", true))
	add(e.Unrecorded, slog.Bool("unrecorded", true))
	add(e.Canceled, slog.Bool("cancelled", true))
	add(e.ExpiryRestored, slog.Bool("expiry_restored", true))
	return append(attrs, e.causeAttrs(e.Key)...)
}

// causeAttrs returns the attributes that say why a message has failed.
func (r *Result) causeAttrs(k Key) (attrs []slog.Attr) {
	if r.Err != nil {
		attrs = append(attrs, slog.Any("error", r.Err))
	}
	if r.Conflict { // The log has no fingerprints: an amount can be guessed from its hash.
		attrs = append(attrs, slog.Bool("conflict", true))
	}
	if r.Conflict && keyexpr.IsUnset(k.ID) {
		attrs = append(attrs, slog.String("hint", "the ID looks unset, so this may be another order"))
	}
	if p, ok := errors.AsType[*PanicError](r.Err); ok {
		attrs = append(attrs, slog.String("stack", string(p.Stack)))
	}
	return attrs
}
