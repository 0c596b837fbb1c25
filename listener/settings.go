package listener

import (
	"crypto/tls"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// clientSettings are the fields of the client's options that the listener needs, under the client's names.
type clientSettings struct {
	GroupName                  string
	Namespace                  string
	Resolver                   primitive.NsResolver
	Credentials                primitive.Credentials
	ConsumerModel              consumer.MessageModel
	ConsumeOrderly             bool
	FromWhere                  consumer.ConsumeFromWhere
	Strategy                   consumer.AllocateStrategy
	ConsumeMessageBatchMaxSize int
	MaxReconsumeTimes          int32
	ConsumeTimeout             time.Duration

	useTLS bool
	err    error // a field is missing in this version of the client
}

// read returns an option that copies into s what the options before it have set. The client exports these
// fields but not their struct, so it takes reflection.
func (s *clientSettings) read() consumer.Option {
	copyFields := func(arguments []reflect.Value) []reflect.Value {
		s.err = s.copyFrom(arguments[0].Elem())
		return nil
	}
	return reflect.MakeFunc(reflect.TypeFor[consumer.Option](), copyFields).Interface().(consumer.Option)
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
	s.useTLS = options.FieldByName("RemotingClientConfig").Elem().FieldByName("UseTls").Bool()
	return nil
}

// validate lists every setting that l cannot work with.
func (s *clientSettings) validate(l *DedupConcurrentListener) error {
	if s.err != nil {
		return fmt.Errorf("listener: consumer: %w", s.err)
	}
	var errs []error
	refuse := func(when bool, format string, args ...any) {
		if when {
			errs = append(errs, fmt.Errorf("listener: consumer: "+format, args...))
		}
	}
	same := func(option string, got, want any, field string) {
		refuse(got != want, "%s is '%v', but the listener has '%v': leave the option out and set %s",
			option, got, want, field)
	}
	o := &l.options
	if s.MaxReconsumeTimes == -1 {
		s.MaxReconsumeTimes = DefaultMaxReconsumeTimes
	}
	same("WithGroupName", s.GroupName, l.group, "the group of NewDedupConcurrentListener")
	same("WithNamespace", s.Namespace, o.Namespace, "Options.Namespace")
	same("WithConsumeMessageBatchMaxSize", s.ConsumeMessageBatchMaxSize, o.BatchSize, "Options.BatchSize")
	same("WithMaxReconsumeTimes", s.MaxReconsumeTimes, o.MaxReconsumeTimes, "Options.MaxReconsumeTimes")
	same("WithConsumeTimeout", s.ConsumeTimeout, o.ConsumeTimeout, "Options.ConsumeTimeout")
	refuse(s.ConsumerModel != consumer.Clustering, "%w", errBroadcasting)
	refuse(s.ConsumeOrderly, "this listener is for concurrent consumers: remove WithConsumerOrder(true)")
	refuse(s.FromWhere == consumer.ConsumeFromTimestamp, "ConsumeFromTimestamp skips messages of the retry topic "+
		"and of new queues: leave it out, and set the offsets with mqadmin resetOffsetByTime")
	return errors.Join(errs...)
}

// hasSubscription reports whether the client's own consumer c has subscribed to topic, in whichever way. The
// method that tells it returns a type that cannot be imported.
func hasSubscription(c Subscriber, topic string) bool {
	list := reflect.ValueOf(c).MethodByName("SubscriptionDataList")
	if !list.IsValid() {
		return false
	}
	for _, subscription := range list.Call(nil)[0].Seq2() {
		if subscription.Elem().FieldByName("Topic").String() == topic {
			return true
		}
	}
	return false
}

// admin returns a client for the servers that the client uses.
func (s *clientSettings) admin() rmq.Client {
	caller := remoting.Caller{Credentials: s.Credentials}
	if s.useTLS {
		caller.TLS = &tls.Config{InsecureSkipVerify: true} // as the client does
	}
	return rmq.NewClient(caller, cached(s.Resolver))
}

// resolveInterval is how often the client asks its resolver, which may make an HTTP request.
const resolveInterval = 2 * time.Minute

// cached returns a function that asks r no more often than the client does.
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
