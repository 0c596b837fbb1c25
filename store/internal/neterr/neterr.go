// Package neterr recognizes the network errors that the Redis and MySQL drivers handle the same way,
// and limits how often a driver closes its idle connections because of them.
package neterr

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync/atomic"
	"time"
)

type notSent struct{ error }

func (e notSent) Unwrap() error { return e.error }

// NotSent marks the error of a context that ended before the call was sent to the server.
func NotSent(err error) error { return notSent{err} }

// IsNotSent reports whether err was marked by [NotSent].
func IsNotSent(err error) bool { return As[notSent](err) }

// IsContext reports whether err comes from a canceled context or a missed deadline.
func IsContext(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// IsTLS reports whether the server's certificate was rejected or the server does not speak TLS.
func IsTLS(err error) bool {
	return As[*tls.CertificateVerificationError](err) || As[x509.UnknownAuthorityError](err) ||
		As[tls.RecordHeaderError](err)
}

// IsOp reports whether err is a [net.OpError] of the operation op, such as "dial".
func IsOp(err error, op string) bool {
	e, ok := errors.AsType[*net.OpError](err)
	return ok && e.Op == op
}

// As reports whether err wraps an error of type T.
func As[T error](err error) bool {
	_, ok := errors.AsType[T](err)
	return ok
}

// ResetLimiter limits how often a driver closes its idle connections after failures.
// The zero value is ready to use, and it is safe for concurrent use.
type ResetLimiter struct {
	lastReset   atomic.Pointer[time.Time]
	lastSuccess atomic.Int64 // Unix milliseconds
}

// Succeeded records that a call has just succeeded.
func (l *ResetLimiter) Succeeded() { l.lastSuccess.Store(time.Now().UnixMilli()) }

// Allow reports whether to close the idle connections now; it allows this at most once a second.
// If the server did not reply to the failed call, it also requires that no other call succeeded in the last second.
func (l *ResetLimiter) Allow(serverReplied bool) bool {
	last := l.lastReset.Load()
	now := time.Now()
	if !serverReplied && now.UnixMilli()-l.lastSuccess.Load() < 1000 {
		return false
	}
	return (last == nil || now.Sub(*last) >= time.Second) && l.lastReset.CompareAndSwap(last, &now)
}
