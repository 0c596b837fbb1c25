package conn

import (
	"errors"
	"io"
	"net"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// errorReplies classifies the error replies of Redis by their prefix; the first match wins. Every script
// writes as its last step, so a script that ends in an error has changed nothing.
var errorReplies = []struct {
	prefix string
	class  store.ErrorClass
	retry  bool
}{
	{"LOADING ", store.NotApplied, true},
	{"MASTERDOWN ", store.NotApplied, true},
	{"CLUSTERDOWN ", store.NotApplied, true},
	{"TRYAGAIN ", store.NotApplied, true},
	{"READONLY ", store.NotApplied, true},
	{"NOREPLICAS ", store.NotApplied, true},
	{"ERR max number of clients ", store.NotApplied, true},
	{"MOVED ", store.NotApplied, false},
	{"ASK ", store.NotApplied, false},
	{"BUSY ", store.NotApplied, false},
	{"MISCONF ", store.NotApplied, false},
	{"OOM ", store.NotApplied, false},
	{"NOSCRIPT ", store.NotApplied, false},

	{"WRONGTYPE ", store.NotRetryable, false},
	{"NOAUTH ", store.NotRetryable, false},
	{"WRONGPASS ", store.NotRetryable, false},
	{"NOPERM ", store.NotRetryable, false},
	{"DENIED ", store.NotRetryable, false},
	{"CROSSSLOT ", store.NotRetryable, false},
	{"CROWDED ", store.NotRetryable, false}, // lua/slot.lua
	{"ERR AUTH ", store.NotRetryable, false},
	{"ERR Client sent AUTH", store.NotRetryable, false},
	{"ERR invalid password", store.NotRetryable, false},
	{"ERR unknown command", store.NotRetryable, false},
	{"ERR Unknown Redis command called from", store.NotRetryable, false},
	{"ERR Unknown command called from", store.NotRetryable, false},   // Valkey
	{"Unknown Redis command called from", store.NotRetryable, false}, // Redis 6.2, Kvrocks
	{"ERR DB index is out of range", store.NotRetryable, false},
	{"ERR SELECT is not allowed in cluster mode", store.NotRetryable, false},
	{"ERR This instance has cluster support disabled", store.NotRetryable, false},
	{"ERR Error compiling script", store.NotRetryable, false},
	{"ERR ACL failure in script", store.NotRetryable, false},
	{"ERR The user executing the script", store.NotRetryable, false},
	{"The user executing the script", store.NotRetryable, false}, // Redis 6.2
}

// Classify reports whether a failed try may have changed the record, and whether an immediate retry can help.
// An unknown error counts as MaybeApplied. A missed deadline may be retried, because go-redis also reports the timeouts
// of a connection in that way. [Client.Backoff] ends the retries if it was the caller's deadline.
func Classify(err error) (class store.ErrorClass, retry bool) {
	if text, ok := ServerError(err); ok {
		if i := replyIndex(text); i >= 0 {
			return errorReplies[i].class, errorReplies[i].retry
		}
		return store.MaybeApplied, false
	}
	switch {
	case neterr.IsNotSent(err):
		return store.NotApplied, false
	case neterr.IsTLS(err), neterr.IsOp(err, "remote error"), errors.Is(err, redis.ErrClosed):
		return store.NotRetryable, false
	case neterr.IsOp(err, "dial"), errors.Is(err, redis.ErrPoolTimeout), errors.Is(err, redis.ErrPoolExhausted):
		return store.NotApplied, true
	}
	return store.MaybeApplied, errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || neterr.As[net.Error](err)
}

// replyIndex returns the position of an error reply in errorReplies, or -1.
func replyIndex(text string) int {
	text += " " // A proxy may send the error code alone.
	for i, r := range errorReplies {
		if strings.HasPrefix(text, r.prefix) {
			return i
		}
	}
	return -1
}

// StoreError wraps the error of an operation that was tried only once, or that only reads.
func StoreError(op string, err error) error {
	class, _ := Classify(err)
	return &store.Error{Driver: "redisstore", Op: op, Class: class, Err: Redacted(err)}
}

// ErrorCode returns the first word of a Redis error reply, such as WRONGTYPE, or "" for any other error.
func ErrorCode(err error) string {
	text, _ := ServerError(err)
	code, _, _ := strings.Cut(text, " ")
	return code
}

// ServerError returns the text of err if err is an error reply from Redis. It strips the script name and line
// number that Redis 6.2 and Kvrocks put before an error raised inside a script, and the prefix of a proxy.
func ServerError(err error) (text string, ok bool) {
	e, ok := errors.AsType[redis.Error](err)
	if !ok {
		return "", false
	}
	text = e.Error()
	const line = "@user_script:"
	inScript := strings.HasPrefix(text, "ERR Error running script ") || strings.HasPrefix(text, "ERR running script ")
	if i := strings.LastIndex(text, line); i >= 0 && inScript {
		_, text, _ = strings.Cut(text[i+len(line):], ": ")
		text = strings.TrimPrefix(text, "-")
	}
	return withoutProxyPrefix(text), true
}

// JavaPrefix is the prefix for the names of records that are shared with Java consumers. All other records have a brace
// in their names.
const JavaPrefix = "MSGDEDUP:"

// withoutProxyPrefix removes the words before a known error reply, as in "ERR READONLY". It stops at a quotation mark
// and at the name of a record, because a business key can contain any word.
func withoutProxyPrefix(text string) string {
	for rest := text; rest != ""; {
		if replyIndex(rest) >= 0 {
			return rest
		}
		word, after, _ := strings.Cut(rest, " ")
		if strings.ContainsAny(word, "'\"`{") || strings.Contains(word, JavaPrefix) {
			break
		}
		rest = strings.TrimPrefix(after, "-")
	}
	return text
}

// IsServerError reports whether err is an error reply from Redis, as opposed to a network or client error.
func IsServerError(err error) bool {
	_, ok := ServerError(err)
	return ok
}

// IsBadConnection reports whether err is a reason to close the idle connections. That includes an unknown error reply,
// because a proxy may report a demoted master in its own words.
func IsBadConnection(err error) bool { return isConnectionError(err) || isUnknownReply(err) }

// isUnknownReply reports whether err is an error reply that errorReplies does not list.
func isUnknownReply(err error) bool {
	text, ok := ServerError(err)
	return ok && replyIndex(text) < 0
}

// isConnectionError reports whether a new connection might avoid the error.
func isConnectionError(err error) bool {
	switch ErrorCode(err) {
	case "READONLY", "MASTERDOWN", "LOADING", "NOAUTH":
		return true
	}
	timeout, ok := errors.AsType[net.Error](err) // context.DeadlineExceeded is a net.Error, too.
	return ok && timeout.Timeout() && !neterr.IsNotSent(err) && !neterr.IsOp(err, "dial")
}

// Redacted removes the arguments that Redis echoes in an "unknown command" error. They may include a password.
func Redacted(err error) error {
	if text, _, found := strings.Cut(err.Error(), "with args beginning with"); found {
		return errors.New(text + "with args […]")
	}
	return err
}
