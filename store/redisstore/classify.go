package redisstore

import (
	"errors"
	"io"
	"net"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// replies classifies what a server answers instead of a result, by how the
// answer begins: the first row that fits counts. Every script ends with its
// write, so one that ends in an error has not written.
var replies = []struct {
	prefix string
	class  store.ErrorClass
	again  bool
}{
	{"LOADING ", store.NotApplied, true},
	{"MASTERDOWN ", store.NotApplied, true},
	{"CLUSTERDOWN ", store.NotApplied, true},
	{"TRYAGAIN ", store.NotApplied, true},
	{"READONLY ", store.NotApplied, true},
	{"NOREPLICAS ", store.NotApplied, true},
	{"ERR max number of clients reached", store.NotApplied, true},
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
	{"ERR DB index is out of range", store.NotRetryable, false},
	{"ERR SELECT is not allowed in cluster mode", store.NotRetryable, false},
	{"ERR This instance has cluster support disabled", store.NotRetryable, false},
	{"ERR Error compiling script", store.NotRetryable, false},
	{"ERR ACL failure in script", store.NotRetryable, false},
	{"ERR The user executing the script", store.NotRetryable, false},
	{"The user executing the script", store.NotRetryable, false}, // Redis 6.2
}

// classify tells what a failed try may have done, and whether trying again at
// once is worth it. What it does not know is Unknown.
func classify(err error) (class store.ErrorClass, again bool) {
	if text, ok := reply(err); ok {
		for _, r := range replies {
			if strings.HasPrefix(text, r.prefix) {
				return r.class, r.again
			}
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
	case neterr.IsContext(err):
		return store.MaybeApplied, false
	}
	return store.MaybeApplied, errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || neterr.As[net.Error](err)
}

// storeError wraps the error of an operation that was tried only once, or that only reads.
func storeError(op string, err error) error {
	class, _ := classify(err)
	return &store.Error{Driver: "redisstore", Op: op, Class: class, Err: redacted(err)}
}

// errorCode is the first word of a server's error, such as WRONGTYPE, or "".
func errorCode(err error) string {
	text, _ := reply(err)
	code, _, _ := strings.Cut(text, " ")
	return code
}

// reply returns the error that a server answered. Redis 6.2 puts one that a
// script ran into behind the script's name and line, and sometimes a minus.
func reply(err error) (text string, ok bool) {
	e, ok := errors.AsType[redis.Error](err)
	if !ok {
		return "", false
	}
	text = e.Error()
	const line = "@user_script:"
	if i := strings.LastIndex(text, line); i >= 0 && strings.HasPrefix(text, "ERR Error running script ") {
		_, text, _ = strings.Cut(text[i+len(line):], ": ")
		text = strings.TrimPrefix(text, "-")
	}
	return text, true
}

// isReply reports whether a server answered err.
func isReply(err error) bool {
	_, ok := reply(err)
	return ok
}
