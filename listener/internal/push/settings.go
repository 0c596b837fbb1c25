package push

import (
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
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// These errors say that a consumer is of a kind that the listener cannot work with.
var (
	ErrOrderlyConsumer = errors.New("this listener is for concurrent consumers: use NewDedupOrderlyListener, or " +
		"remove WithConsumerOrder(true)")
	ErrConcurrentConsumer = errors.New("this listener is for orderly consumers: set WithConsumerOrder(true), or " +
		"use NewDedupConcurrentListener")
	ErrBroadcasting = errors.New("a broadcasting consumer drops the messages that it cannot finish, and its instances " +
		"would skip each other's: use clustering, with one consumer group for each instance (see docs/brokers.md)")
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
	MaxReconsumeTimes          int32
	ConsumeTimeout             time.Duration
	Interceptors               []primitive.Interceptor
	Limiter                    consumer.Limiter
	UnitName                   string

	SuspendCurrentQueueTimeMillis time.Duration //nolint:staticcheck // The name must be that of the client's field.

	filterHooks []hooks.FilterMessageHook
	useTLS      bool
	err         error // a field is missing in this version of the client
}

// afterAllOptions returns an option that calls override with the client's final settings, and applies the options
// that it returns. So the listener also sees options that the user has appended to those of ConsumerOptions.
//
// The client has no hook for this, so override runs inside a wrapped name-server resolver, which the client calls
// after applying all options and before using them. Reflection is needed because its options struct is unexported.
func afterAllOptions(override func(*clientSettings) []consumer.Option) consumer.Option {
	option := func(arguments []reflect.Value) []reflect.Value {
		var given clientSettings
		given.err = given.copyFrom(arguments[0].Elem())
		apply := func(o consumer.Option) { reflect.ValueOf(o).Call(arguments) }
		resolver := given.Resolver
		apply(consumer.WithNsResolver(hookedResolver{resolver, sync.OnceFunc(func() {
			given.err = given.copyFrom(arguments[0].Elem())
			given.Resolver = resolver
			if server, ok := resolver.(*primitive.HttpResolver); ok { // Our wrapper hides it from a later WithUnitName.
				server.DomainWithUnit(given.UnitName)
			}
			for _, o := range override(&given) {
				apply(o)
			}
		})}))
		return nil
	}
	return reflect.MakeFunc(reflect.TypeFor[consumer.Option](), option).Interface().(consumer.Option)
}

// withOnlyInterceptor returns an option that replaces all interceptors. The client's own option can only add one.
func withOnlyInterceptor(i primitive.Interceptor) consumer.Option {
	option := func(arguments []reflect.Value) []reflect.Value {
		arguments[0].Elem().FieldByName("Interceptors").Set(reflect.ValueOf([]primitive.Interceptor{i}))
		return nil
	}
	return reflect.MakeFunc(reflect.TypeFor[consumer.Option](), option).Interface().(consumer.Option)
}

// hookedResolver calls a function before it resolves the name servers.
type hookedResolver struct {
	primitive.NsResolver
	before func()
}

func (r hookedResolver) Resolve() []string {
	r.before()
	return r.NsResolver.Resolve()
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
	s.filterHooks = *pointerTo[[]hooks.FilterMessageHook](privateField(options.Addr().Interface(), "filterMessageHooks"))
	s.useTLS = !IsOldClient() && options.FieldByName("RemotingClientConfig").Elem().FieldByName("UseTls").Bool()
	return nil
}

// IsOldClient reports whether the RocketMQ client lacks TLS support. That is the case if a replace directive in go.mod
// pins it to v2.1.2.
func IsOldClient() bool {
	_, hasTLS := backport.WithTLS[consumer.Option]()
	return !hasTLS
}

// validate returns an error for each client setting that the listener cannot work with.
//
// Client bug: an orderly consumer ignores WithLimiter (TestClientIgnoresTheLimiterIfOrderly), and with
// WithAutoCommit(false) it skips a suspended message (TestClientSkipsASuspendedMessageWithoutAutoCommit).
func (s *clientSettings) validate(l rmq.Settings, limits Limits) error {
	if s.err != nil {
		return s.err
	}
	var errs []error
	refuse := func(when bool, format string, args ...any) {
		if when {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	same := func(option string, got, want any, field string) {
		refuse(got != want, "%s is '%v', but the listener has '%v': leave the option out and set %s",
			option, got, want, field)
	}
	if s.MaxReconsumeTimes == -1 {
		s.MaxReconsumeTimes = limits.DefaultMaxReconsumeTimes
	}
	same("WithGroupName", s.GroupName, l.Group, "the group of NewDedupConcurrentListener or NewDedupOrderlyListener")
	same("WithNamespace", s.Namespace, l.Namespace, "Options.Namespace")
	same("WithConsumeMessageBatchMaxSize", s.ConsumeMessageBatchMaxSize, limits.BatchSize, "Options.BatchSize")
	same("WithMaxReconsumeTimes", s.MaxReconsumeTimes, limits.MaxReconsumeTimes, "Options.MaxReconsumeTimes")
	same("WithConsumeTimeout", s.ConsumeTimeout, limits.ConsumeTimeout, "Options.ConsumeTimeout")
	refuse(s.ConsumerModel != consumer.Clustering, "%w", ErrBroadcasting)
	refuse(s.ConsumeOrderly && !l.Orderly, "%w", ErrOrderlyConsumer)
	refuse(!s.ConsumeOrderly && l.Orderly, "%w", ErrConcurrentConsumer)
	refuse(!s.AutoCommit && l.Orderly, "with WithAutoCommit(false) the client skips a failed message: leave it out")
	refuse(s.Limiter != nil && l.Orderly, "an orderly consumer ignores WithLimiter: call the limiter in the handler")
	refuse(s.FromWhere == consumer.ConsumeFromTimestamp, "ConsumeFromTimestamp skips messages of the retry topic "+
		"and of new queues: leave it out, and set the offsets with mqadmin resetOffsetByTime")
	return errors.Join(errs...)
}

// client returns a remoting client with the push consumer's name servers, credentials and TLS setting.
func (s *clientSettings) client() rmq.Client {
	caller := remoting.Caller{Credentials: s.Credentials}
	if s.useTLS {
		caller.TLS = &tls.Config{InsecureSkipVerify: true} // as the client does
	}
	return rmq.NewClient(caller, cached(s.Resolver))
}

// resolveInterval is how often the client asks its resolver, which may make an HTTP request.
const resolveInterval = 2 * time.Minute

// cached returns a function that returns the name servers, and asks the resolver at most every resolveInterval.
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
