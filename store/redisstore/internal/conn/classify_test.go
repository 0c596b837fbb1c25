package conn

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// replyError is an error that a server sent.
type replyError string

func (a replyError) Error() string { return string(a) }

// RedisError marks it as such for go-redis.
func (replyError) RedisError() {}

// The messages are those of Redis 7.0, where not said otherwise.
var replyRows = []struct {
	text  string
	class store.ErrorClass
	again bool
}{
	{"LOADING Redis is loading the dataset in memory", store.NotApplied, true},
	{"ERR LOADING Redis is loading the dataset in memory", store.NotApplied, true}, // a proxy, as are the next two
	{"ERR timeout for 'a READONLY b'", store.MaybeApplied, false},
	{"ERR timeout for MSGDEDUP:app:topic:a READONLY b", store.MaybeApplied, false},
	{"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.", store.NotApplied, true},
	{"CLUSTERDOWN Hash slot not served", store.NotApplied, true},
	{"TRYAGAIN Multiple keys request during rehashing of slot", store.NotApplied, true},
	{"READONLY You can't write against a read only replica. script: 1f8f, on @user_script:60.", store.NotApplied, true},
	{"NOREPLICAS Not enough good replicas to write. script: 1f8f, on @user_script:60.", store.NotApplied, true},
	{"ERR max number of clients reached", store.NotApplied, true},
	{"ERR max number of clients + cluster connections reached", store.NotApplied, true},
	{"MOVED 3999 127.0.0.1:6381", store.NotApplied, false},
	{"ASK 3999 127.0.0.1:6381", store.NotApplied, false},
	{"BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.", store.NotApplied, false},
	{"MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk.",
		store.NotApplied, false},
	{"OOM command not allowed when used memory > 'maxmemory'. script: 1f8f, on @user_script:60.", store.NotApplied, false},
	{"NOSCRIPT No matching script. Please use EVAL.", store.NotApplied, false},
	{"WRONGTYPE Operation against a key holding the wrong kind of value script: 620c, on @user_script:8.",
		store.NotRetryable, false},
	{"NOAUTH Authentication required.", store.NotRetryable, false},
	{"WRONGPASS invalid username-password pair or user is disabled.", store.NotRetryable, false},
	{"NOPERM this user has no permissions to run the 'evalsha' command", store.NotRetryable, false},
	{"DENIED Redis is running in protected mode because protected mode is enabled", store.NotRetryable, false},
	{"CROSSSLOT Keys in request don't hash to the same slot", store.NotRetryable, false},
	{"CROWDED slot 3300 has more than 100000 names", store.NotRetryable, false},
	{"ERR AUTH <password> called without any password configured for the default user.", store.NotRetryable, false},
	{"ERR Client sent AUTH, but no password is set", store.NotRetryable, false}, // 5.0
	{"ERR invalid password", store.NotRetryable, false},                         // 5.0
	{"ERR unknown command 'evalsha', with args beginning with: 'a' '1'", store.NotRetryable, false},
	{"ERR DB index is out of range", store.NotRetryable, false},
	{"ERR SELECT is not allowed in cluster mode", store.NotRetryable, false},
	{"ERR This instance has cluster support disabled", store.NotRetryable, false},
	{"ERR Error compiling script (new function): user_script:1: unexpected symbol near '#'", store.NotRetryable, false},
	{"ERR ACL failure in script: No permissions to access a key script: a2e6, on @user_script:8.",
		store.NotRetryable, false}, // 8.2
	{"ERR The user executing the script can't run this command or subcommand script: 1f8f, on @user_script:8.",
		store.NotRetryable, false},

	{"ERR Error running script (call to f_1f8f4c): @user_script:60: @user_script: 60: -OOM command not allowed" +
		" when used memory > 'maxmemory'.",
		store.NotApplied, false}, // 6.2
	{"ERR Error running script (call to f_1f8f4c): @user_script:60: @user_script: 60: -READONLY You can't write" +
		" against a read only replica.",
		store.NotApplied, true}, // 6.2
	{"ERR Error running script (call to f_620cd2): @user_script:8: WRONGTYPE Operation against a key holding" +
		" the wrong kind of value",
		store.NotRetryable, false}, // 6.2
	{"ERR Error running script (call to f_a2e69d): @user_script:8: @user_script: 8: The user executing the script" +
		" can't access at least one of the keys mentioned in the command arguments", store.NotRetryable, false}, // 6.2

	{"ERR Unknown Redis command called from script script: 104a, on @user_script:1.", store.NotRetryable, false},
	{"ERR Unknown command called from script script: 104a, on @user_script:1.", store.NotRetryable, false}, // Valkey
	{"ERR running script (call to f_1996): @user_script:1: Unknown Redis command called from Lua script",
		store.NotRetryable, false}, // Kvrocks
	{"ERR running script (call to f_620c): @user_script:1: Invalid argument: WRONGTYPE Operation against a key",
		store.NotRetryable, false}, // Kvrocks
	{"ERR Invalid argument: WRONGTYPE Operation against a key", store.NotRetryable, false}, // Kvrocks

	{"ERR something that nobody has seen yet", store.MaybeApplied, false},
	{"ERR Error running script ", store.MaybeApplied, false},
	{"", store.MaybeApplied, false},
}

func TestServerErrorsAreClassified(t *testing.T) {
	t.Parallel()
	var untested []string
	for _, r := range errorReplies {
		untested = append(untested, r.prefix)
	}
	for _, r := range replyRows {
		check(t, replyError(r.text), r.class, r.again)
		check(t, fmt.Errorf("hook: %w", replyError(r.text)), r.class, r.again)
		text := r.text[strings.LastIndex(r.text, ": ")+1:] // the cause in a message of 6.2
		text = strings.TrimLeft(text, " -")
		untested = slices.DeleteFunc(untested, func(prefix string) bool {
			return strings.HasPrefix(r.text, prefix) || strings.HasPrefix(text, prefix)
		})
	}
	if len(untested) > 0 {
		t.Errorf("rows without a test: %q", untested)
	}
}

var failureRows = []struct {
	what  string
	err   error
	class store.ErrorClass
	again bool
}{
	{"certificate rejected", &tls.CertificateVerificationError{Err: errors.New("x509: certificate has expired")},
		store.NotRetryable, false},
	{"unknown authority", x509.UnknownAuthorityError{}, store.NotRetryable, false},
	{"server speaks no TLS", tls.RecordHeaderError{Msg: "first record does not look like a TLS handshake"},
		store.NotRetryable, false},
	{"server rejected TLS", &net.OpError{Op: "remote error", Err: errors.New("tls: certificate required")},
		store.NotRetryable, false},
	{"dial", &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, store.NotApplied, true},
	{"dial", &net.OpError{Op: "dial", Err: &net.DNSError{IsNotFound: true}}, store.NotApplied, true},
	{"dial", &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}, store.NotApplied, true},
	{"pool timeout", redis.ErrPoolTimeout, store.NotApplied, true},
	{"pool exhausted", redis.ErrPoolExhausted, store.NotApplied, true},
	{"client closed", redis.ErrClosed, store.NotRetryable, false},
	{"deadline", context.DeadlineExceeded, store.MaybeApplied, true},
	{"not sent", neterr.NotSent(context.Canceled), store.NotApplied, false},
	{"canceled", context.Canceled, store.MaybeApplied, false},
	{"connection ended", io.EOF, store.MaybeApplied, true},
	{"connection ended in a reply", io.ErrUnexpectedEOF, store.MaybeApplied, true},
	{"read or write failed", &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, store.MaybeApplied, true},
	{"read or write failed", &net.OpError{Op: "read", Err: syscall.ECONNRESET}, store.MaybeApplied, true},
	{"read or write failed", &net.OpError{Op: "write", Err: syscall.EPIPE}, store.MaybeApplied, true},
	{"anything else", errors.New("a hook said no"), store.MaybeApplied, false},
}

func TestOtherFailuresAreClassified(t *testing.T) {
	t.Parallel()
	for _, r := range failureRows {
		check(t, r.err, r.class, r.again)
		check(t, fmt.Errorf("hook: %w", r.err), r.class, r.again)
	}
}

func TestOnlySomeErrorsPointToBadConnections(t *testing.T) {
	t.Parallel()
	for want, errs := range map[bool][]error{
		true: {
			replyError("READONLY"), replyError("MASTERDOWN"), replyError("LOADING"), replyError("NOAUTH"), replyError("ERR not the master"),
			context.DeadlineExceeded, &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded},
		},
		false: {
			nil, replyError("OOM"), io.EOF, context.Canceled, neterr.NotSent(context.DeadlineExceeded),
			&net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}, &net.OpError{Op: "read", Err: syscall.ECONNRESET},
		},
	} {
		for _, err := range errs {
			if got := IsBadConnection(err); got != want {
				t.Errorf("%#v: got %v, want %v", err, got, want)
			}
		}
	}
}

func TestAnErrorCodeIsFoundAfterAPrefixButNotInAKey(t *testing.T) {
	t.Parallel()
	for text, want := range map[replyError]string{
		"ERR upstream said -OOM": "OOM",
		"ERR Error running script (call to f_1): @user_script:1: @user_script: 1: -NEW code": "NEW",
		"ERR running script (call to f_1): @user_script:1: NEW code":                         "NEW",
		"ERR bad key 'a OOM b'":               "ERR",
		`ERR bad key "a OOM b"`:               "ERR",
		"ERR bad key `a OOM b`":               "ERR",
		"ERR bad key dedup:{a OOM b}":         "ERR",
		"ERR bad key MSGDEDUP:a OOM b":        "ERR",
		"ERR bad key '@user_script:1: OOM b'": "ERR",
	} {
		if got := ErrorCode(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestAStoreErrorHasItsClassAndNoArguments(t *testing.T) {
	t.Parallel()
	got := StoreError("scan", replyError("ERR unknown command 'auth', with args beginning with: 'secret'"))
	want := &store.Error{
		Driver: "redisstore", Op: "scan", Class: store.NotRetryable,
		Err: errors.New("ERR unknown command 'auth', with args […]"),
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func check(t *testing.T, err error, class store.ErrorClass, again bool) {
	t.Helper()
	if gotClass, gotAgain := Classify(err); gotClass != class || gotAgain != again {
		t.Errorf("%q: got %v, again %v, want %v, %v", err, gotClass, gotAgain, class, again)
	}
}
