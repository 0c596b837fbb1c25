package push

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/hooks"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/resolver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// These errors indicate that the listener does not support this kind of consumer.
var (
	ErrOrderlyConsumer = errors.New("this listener is for concurrent consumers: use NewDedupOrderlyListener, or " +
		"remove WithConsumerOrder(true)")
	ErrConcurrentConsumer = errors.New("this listener is for orderly consumers: set WithConsumerOrder(true), or " +
		"use NewDedupConcurrentListener")
	ErrBroadcasting = errors.New("a broadcasting consumer drops failed messages, and its instances would skip " +
		"each other's messages: use clustering, with one consumer group per instance (see docs/rocketmq.md)")
)

// clientSettings is a copy of the RocketMQ client's unexported options, filled by reflection on field names.
type clientSettings struct {
	GroupName                  string
	Namespace                  string
	Resolver                   primitive.NsResolver
	Credentials                primitive.Credentials
	ConsumerModel              consumer.MessageModel
	ConsumeOrderly             bool
	AutoCommit                 bool
	FromWhere                  consumer.ConsumeFromWhere
	Strategy                   consumer.AllocateStrategy
	ConsumeMessageBatchMaxSize int
	ConsumeGoroutineNums       int
	MaxReconsumeTimes          int32
	ConsumeTimeout             time.Duration
	Interceptors               []primitive.Interceptor
	Limiter                    consumer.Limiter

	SuspendCurrentQueueTimeMillis time.Duration //nolint:staticcheck // The name must match the client's field.

	filterHooks []hooks.FilterMessageHook
	useTLS      bool
	err         error // a field is missing in this version of the client
}

// newOption returns an option that calls change with a pointer to the client's options. Reflection is needed because
// their struct is unexported.
func newOption(change func(options reflect.Value)) consumer.Option {
	option := func(arguments []reflect.Value) []reflect.Value {
		change(arguments[0])
		return nil
	}
	return reflect.MakeFunc(reflect.TypeFor[consumer.Option](), option).Interface().(consumer.Option)
}

func apply(o consumer.Option, options reflect.Value) {
	reflect.ValueOf(o).Call([]reflect.Value{options})
}

// withSettings returns an option that calls more with the client's settings so far, and applies the options that more
// returns.
func withSettings(more func(*clientSettings) []consumer.Option) consumer.Option {
	return newOption(func(options reflect.Value) {
		var given clientSettings
		given.err = given.copyFrom(options.Elem())
		for _, o := range more(&given) {
			apply(o, options)
		}
	})
}

// withHostNames replaces a fixed list of name servers with a resolver that looks up their host names. It returns other
// resolvers unchanged.
//
// Client bug: the client rejects name servers specified by host name (TestClientRejectsHostNames).
func withHostNames(r primitive.NsResolver) primitive.NsResolver {
	if reflect.TypeOf(r) == reflect.TypeOf(primitive.NewPassthroughResolver(nil)) {
		return resolver.New(r.Resolve())
	}
	return r
}

// withoutInterceptors returns an option that removes all interceptors. The client's own option can only add one.
func withoutInterceptors() consumer.Option {
	return newOption(func(options reflect.Value) { options.Elem().FieldByName("Interceptors").SetZero() })
}

func (s *clientSettings) copyFrom(options reflect.Value) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("this version of rocketmq-client-go is not supported: its options have changed: %v", v)
		}
	}()
	to := reflect.ValueOf(s).Elem()
	for _, field := range reflect.VisibleFields(to.Type()) {
		if field.IsExported() {
			to.FieldByIndex(field.Index).Set(options.FieldByName(field.Name))
		}
	}
	s.filterHooks = filterHooksOf(options)
	s.useTLS = !IsOldClient() && options.FieldByName("RemotingClientConfig").Elem().FieldByName("UseTls").Bool()
	return nil
}

// IsOldClient reports whether the RocketMQ client lacks TLS support. This happens if a replace directive in go.mod
// pins it to v2.1.2.
func IsOldClient() bool {
	_, hasTLS := backport.WithTLS[consumer.Option]()
	return !hasTLS
}

// validate returns an error for each client setting that the listener does not support.
//
// Client bug: an orderly consumer ignores WithLimiter (TestClientIgnoresTheLimiterIfOrderly), and with
// WithAutoCommit(false) it skips a suspended message (TestClientSkipsASuspendedMessageWithoutAutoCommit).
func (s *clientSettings) validate(l rmq.Settings) error {
	if s.err != nil {
		return s.err
	}
	var errs []error
	reject := func(when bool, format string, args ...any) {
		if when {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	reject(s.GroupName != l.Group, "WithGroupName is %q, but the listener was created for group %q: "+
		"remove the option, or use the same group for both", s.GroupName, l.Group)
	reject(s.MaxReconsumeTimes == 0, "WithMaxReconsumeTimes(0) would dead-letter a message just because its key is "+
		"busy: set Policy.MaxAttempts to 1 instead")
	reject(s.ConsumeTimeout <= 0, "WithConsumeTimeout is %v, but must be positive", s.ConsumeTimeout)
	reject(s.ConsumerModel != consumer.Clustering, "%w", ErrBroadcasting)
	reject(s.ConsumeOrderly && !l.Orderly, "%w", ErrOrderlyConsumer)
	reject(!s.ConsumeOrderly && l.Orderly, "%w", ErrConcurrentConsumer)
	reject(!s.AutoCommit && l.Orderly, "WithAutoCommit(false) makes the client skip failed messages: remove the option")
	reject(s.Limiter != nil && l.Orderly, "an orderly consumer ignores WithLimiter: call the limiter in the handler")
	reject(s.FromWhere == consumer.ConsumeFromTimestamp, "ConsumeFromTimestamp skips messages in the retry topic "+
		"and in new queues: instead, use "+rmq.ResetCommand)
	return errors.Join(errs...)
}

// CheckPlain returns an error if a push consumer created without a [Factory] is incompatible with the listener.
// The caller compares the group. For other types it returns nil.
func CheckPlain(c any, l rmq.Settings, want Limits) error {
	options := optionsOf(c)
	if !options.IsValid() {
		return nil
	}
	var s clientSettings
	s.err = s.copyFrom(options)
	s.GroupName = l.Group // The client has put the namespace in front of it.
	if err := s.validate(l); err != nil {
		return err
	}
	if got := s.limits(); got != want {
		return fmt.Errorf("the consumer has %+v, but the listener has %+v: set these fields in listener.Options",
			got, want)
	}
	for topic, selector := range Subscriptions(c) {
		if err := checkSelector(selector); err != nil {
			return fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	return nil
}

// mayDoubleGoroutines reports whether the client may start twice as many callbacks as the user has asked for, provided
// that the additional ones wait. A single goroutine keeps the order of a queue, which two callbacks would not.
// A limiter runs before a callback could wait.
func (s *clientSettings) mayDoubleGoroutines() bool {
	const most = 100_000 // the client's limit
	n := s.ConsumeGoroutineNums
	return !s.ConsumeOrderly && s.ConsumeMessageBatchMaxSize <= 1 && n > 1 && n <= most/2 && s.Limiter == nil
}

// limits returns the client's limits with its defaults filled in.
func (s *clientSettings) limits() Limits {
	limits := Limits{
		Namespace: s.Namespace, BatchSize: cmp.Or(s.ConsumeMessageBatchMaxSize, 1),
		ConsumeTimeout: s.ConsumeTimeout, MaxReconsumeTimes: s.MaxReconsumeTimes,
	}
	if limits.MaxReconsumeTimes == -1 {
		limits.MaxReconsumeTimes = DefaultMaxReconsumeTimes(s.ConsumeOrderly)
	}
	return limits
}

// client returns a remoting client with the push consumer's name servers, credentials and TLS setting.
func (s *clientSettings) client() rmq.Client {
	caller := remoting.Caller{Credentials: s.Credentials}
	if s.useTLS {
		caller.TLS = &tls.Config{InsecureSkipVerify: true} // as the client does
	}
	return rmq.NewClient(caller, cached(s.Resolver))
}

// resolveInterval is how often the client queries its resolver, which may make an HTTP request.
const resolveInterval = 2 * time.Minute

// cached returns a function that returns the name servers, and queries the resolver at most every resolveInterval.
func cached(r primitive.NsResolver) func() []string {
	var mu sync.Mutex // guards the next two
	var addresses []string
	var resolved time.Time
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		if len(addresses) == 0 || time.Since(resolved) > resolveInterval {
			resolved = time.Now()
			if found := r.Resolve(); len(found) > 0 {
				addresses = found
			}
		}
		return addresses
	}
}
