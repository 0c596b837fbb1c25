package connect

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// cause maps a kind of server error to the configuration key that the user should check, with an explanation.
type cause struct {
	is      func(error) bool
	setting string
	why     string
}

// settingError is a server error together with its cause.
type settingError struct {
	cause
	err error
}

func (e *settingError) Error() string { return fmt.Sprintf("%s: %s: %v", e.setting, e.why, e.err) }

func (e *settingError) Unwrap() error { return e.err }

// These values of settingError.why mean that the server is down or unreachable, so the setting may be correct.
const (
	noAnswer   = "no server answers there"
	noSentinel = "no sentinel answers"
)

// redisCauses explain the errors of Redis. The first match is used.
var redisCauses = slices.Concat([]cause{
	{both(sentinelsUnreachable, hasText("NOAUTH ", "WRONGPASS ", "ERR AUTH ", "ERR invalid password")),
		"store.redis.sentinel.password", "the sentinels refused the user or the password"},
	{both(sentinelsUnreachable, hasText(redis.Nil.Error())),
		"store.redis.sentinel.master_name", "the sentinels do not know this master"},
	{redisProblem("maxmemory-policy"),
		"store.redis.allow_eviction", "the server may drop records when its memory is full"},
	{redisProblem("INFO"), "store.redis.no_info", "set this to true for a server without INFO"},
	{redisProblem("HELLO"), "store.redis.addrs", "this proxy cannot be used"},
	{redisProblem("client"), "store.redis.cluster", "the server belongs to a cluster: set this to true"},
	{hasText("cluster support disabled"), "store.redis.cluster", "the server belongs to no cluster: leave this out"},
	{hasText("READONLY ", "MASTERDOWN "), "store.redis.addrs", "the server is a replica"},
	{hasText("NOAUTH "), "store.redis.password", "the server wants a password"},
	{hasText("WRONGPASS ", "ERR AUTH ", "ERR Client sent AUTH", "ERR invalid password"),
		"store.redis.password", "the server refused the user or the password"},
	{hasText("NOPERM ", "ERR ACL failure", "The user executing the script"),
		"store.redis.username", "the user lacks a right; the comment of package redisstore has the list"},
	{hasText("unknown command", "command called from"), "store.redis.addrs", "the server lacks a command"},
	{hasText("DB index is out of range", "SELECT is not allowed"), "store.redis.db", "the server has no such database"},
}, tlsCauses("store.redis.tls."), []cause{
	{hungUp, "store.redis.tls.enabled", "the server hung up: it expects TLS, or is a proxy whose Redis is down"},
	{hasText("are unreachable: "), "store.redis.addrs", noSentinel},
	{hasText("redis: invalid reply"), "store.redis.addrs", "the server at this address is not Redis"},
	{either(is(context.DeadlineExceeded), as[net.Error]), "store.redis.addrs", noAnswer},
})

// tlsCauses explain TLS errors. path is the TLS section with a final dot, such as "store.redis.tls.".
func tlsCauses(path string) []cause {
	return []cause{
		{as[x509.HostnameError], path + "server_name", "the certificate is for another name"},
		{as[x509.UnknownAuthorityError], path + "ca_file", "the server's certificate is from an unknown authority"},
		{as[*tls.CertificateVerificationError], path + "ca_file", "the server's certificate was refused"},
		{as[tls.RecordHeaderError], path + "enabled", "the server does not speak TLS here"},
		{netOperation("remote error"), path + "cert_file", "the server refused the client's certificate"},
	}
}

// failedHandshake explains a timeout or a closed connection when TLS is on. A Redis server without TLS reads the
// handshake as the start of a long command and never answers.
var failedHandshake = []cause{
	{is(context.DeadlineExceeded), "store.redis.tls.enabled", "no answer: the server is down, or does not speak TLS"},
	{hungUp, "store.redis.tls.enabled", "the server hung up: it does not speak TLS, or is a proxy whose Redis is down"},
}

// rocketCauses explain the errors of RocketMQ. The first match is used.
var rocketCauses = []cause{
	{as[tls.RecordHeaderError], "rocketmq.tls", "the server does not speak TLS here"},
	{hasText("consumeEnable", "retryQueueNums"), "rocketmq.group", "the group's settings on the broker prevent a start"},
	{hasText("brokerPermission"), "topics", "a broker is closed for reading"},
	{hasText("code 16: ", "AclException", "access key"), "rocketmq.access_key", "the account was refused"},
	{hasText("the consumer group "), "rocketmq.group", "the brokers do not create groups"},
	{hasText("the topic "), "topics", "a topic is missing"},
	{hasText("name server "), "rocketmq.name_servers", "no name server answers there"},
}

// explained puts the configuration key to check in front of each error that err joins. It keeps one error for each
// key, except for errors about a table: each of those has its own repair statement.
func explained(err error, causes []cause) error {
	var errs []error
	var seen []string
	for _, e := range SplitErrors(err) {
		i := slices.IndexFunc(causes, func(c cause) bool { return c.is(e) })
		if i < 0 {
			errs = append(errs, fmt.Errorf("open: %w", e))
			continue
		}
		if c := causes[i]; sqlProblem("table ")(e) || !slices.Contains(seen, c.setting) {
			seen = append(seen, c.setting)
			errs = append(errs, &settingError{c, e})
		}
	}
	return errors.Join(errs...)
}

// SplitErrors flattens an error made by errors.Join into a list.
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
	var target T
	return errors.As(err, &target)
}

// hasText matches errors whose message contains one of the texts. Server errors have no type to match on.
func hasText(texts ...string) func(error) bool {
	return func(err error) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(err.Error(), text) })
	}
}

func redisProblem(field string) func(error) bool {
	return func(err error) bool {
		var f *store.Problem
		return errors.As(err, &f) && f.Field == field
	}
}

// sqlProblem matches a problem of MySQL or PostgreSQL whose field begins with the text.
func sqlProblem(field string) func(error) bool {
	return func(err error) bool {
		var p *store.Problem
		return errors.As(err, &p) && strings.HasPrefix(p.Field, field)
	}
}

func netOperation(name string) func(error) bool {
	return func(err error) bool {
		var e *net.OpError
		return errors.As(err, &e) && e.Op == name
	}
}

var hungUp = either(is(io.EOF), is(syscall.ECONNRESET))

var sentinelsUnreachable = hasText("all sentinels specified in configuration are unreachable")
