package connect

import (
	"crypto/x509"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// hint explains a kind of error whose own text would mislead, or whose remedy is written for Go code. All other errors
// are shown unchanged.
type hint struct {
	is  func(error) bool
	key string // to check, within the section of the server
	why string
}

// serverError is the error of a server, under the section or the key to check.
type serverError struct {
	setting string
	why     string // empty without a hint
	err     error
}

func (e *serverError) Error() string {
	text := WithoutArguments(e.err.Error())
	if e.why != "" {
		return e.setting + ": " + e.why + ": " + text
	}
	if what, fix := diag.Unreachable("the server", e.err); what != "" && !hasResponded(e.err) {
		text += " (" + what + ": " + fix + ")"
	}
	return e.setting + ": " + text
}

func (e *serverError) Unwrap() error { return e.err }

// WithoutArguments removes the arguments that Redis echoes in an unknown command error. For AUTH and HELLO, they
// contain the password.
func WithoutArguments(text string) string {
	text, _, _ = strings.Cut(text, ", with args beginning with")
	return text
}

var migrateHint = hint{hasText("; call Migrate"), "migrate", "set this to true to create or update the table"}

// explained puts the section, or the key of the first matching hint, in front of each error that err joins. If several
// checks have failed for the same reason, it keeps the first.
func explained(section string, err error, hints ...hint) error {
	var errs []error
	seen := map[string]bool{}
	for _, one := range SplitErrors(err) {
		e := &serverError{setting: section, err: one}
		if i := slices.IndexFunc(hints, func(h hint) bool { return h.is(one) }); i >= 0 {
			e.setting += "." + hints[i].key
			e.why = hints[i].why
		}
		if reason := reasonOf(one); !seen[reason] {
			seen[reason] = true
			errs = append(errs, e)
		}
	}
	return errors.Join(errs...)
}

// reasonOf returns the text of the innermost error. All failures of the network count as one reason.
func reasonOf(err error) string {
	if noResponse(err) {
		return "no response"
	}
	if errors.As(err, new(x509.CertificateInvalidError)) { // Its text can contain the current time.
		return "invalid certificate"
	}
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err.Error()
}

// SplitErrors flattens an error created by errors.Join into a list.
func SplitErrors(err error) (list []error) {
	if err == nil {
		return nil
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return []error{err}
	}
	for _, e := range joined.Unwrap() {
		list = append(list, SplitErrors(e)...)
	}
	return list
}

func both(a, b func(error) bool) func(error) bool {
	return func(err error) bool { return a(err) && b(err) }
}

func either(all ...func(error) bool) func(error) bool {
	return func(err error) bool {
		return slices.ContainsFunc(all, func(is func(error) bool) bool { return is(err) })
	}
}

func is(target error) func(error) bool {
	return func(err error) bool { return errors.Is(err, target) }
}

func as[T error](err error) bool {
	_, ok := errors.AsType[T](err)
	return ok
}

// hasText matches errors whose message contains one of the texts. Server errors have no type to match on.
func hasText(texts ...string) func(error) bool {
	return func(err error) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(err.Error(), text) })
	}
}

func redisProblem(field string) func(error) bool {
	return func(err error) bool {
		f, ok := errors.AsType[*store.Problem](err)
		return ok && f.Field == field
	}
}

var hungUp = either(is(io.EOF), is(syscall.ECONNRESET))

// noResponse matches the errors of a server that is down or unreachable, so that the settings may be correct.
var noResponse = either(as[net.Error], hungUp, sentinelsUnreachable,
	is(io.ErrUnexpectedEOF), is(driver.ErrBadConn), is(mysql.ErrInvalidConn))

var sentinelsUnreachable = hasText("all sentinels specified in configuration are unreachable")
