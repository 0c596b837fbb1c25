package push

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

func TestANewConsumerReplacesOnlyOneThatIsNotRunning(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		m.configure()
		m.run()
		m.configure()
		wantEqual(t, "attached consumers", m.attached, 2)
		must(t, m.Shutdown(m.client))
		m.configure()
		wantEqual(t, "attached consumers after a shutdown", m.attached, 3)
		m.run()
	})
}

func TestTheClientsHooksFitTheListener(t *testing.T) {
	type outcome struct{ batchSize, kept, sent, intercepted int }
	for name, c := range map[string]struct {
		orderly   bool
		batchSize int
		want      outcome
	}{
		"single messages": {false, 1, outcome{1, 2, 0, 2}},
		"batches":         {false, 2, outcome{2, 1, 1, 2}},
		"orderly":         {true, 1, outcome{1, 1, 1, 2}},
		"orderly batches": {true, 2, outcome{1, 1, 1, 2}},
	} {
		withMember(t, func(t *testing.T, m *member) {
			var got outcome
			count := func(ctx context.Context, request, reply any, next primitive.Invoker) error {
				got.intercepted++
				return next(ctx, request, reply)
			}
			m.factory.Listener.Orderly = c.orderly
			m.factory.Limits.BatchSize = c.batchSize
			m.configure(consumer.WithInterceptor(count, count), consumer.WithFilterMessageHook(hookList{dropFirst}))
			must(t, m.Err())
			m.run()
			m.client.subscriptions.Delete(ordersTopic) // Its handler remains.
			kept, err := m.applied.filterHooks[0](pullOf(retryTopic, ordersTopic, "shop%refunds", ordersTopic))
			must(t, err)
			m.wantLog(t, "consumerGroup=billing topic=refunds")
			wantEqual(t, "the interceptors that the client calls", len(m.applied.Interceptors), 0)
			must(t, m.factory.Interceptor()(t.Context(), kept, nil, func(context.Context, any, any) error { return nil }))
			got.batchSize = m.applied.ConsumeMessageBatchMaxSize
			got.kept = len(kept)
			got.sent = len(m.broker.received(remoting.SendMessage, "topic"))
			wantEqual(t, name, got, c.want)
		})
	}
}

func TestARejectedDeadLetterIsSentEverySecondUntilTheShutdown(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		running, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		m.factory.Stopped = running.Done()
		m.factory.Listener.Orderly = true
		m.configure()
		m.run()
		m.broker.respondWith(remoting.SendMessage, remoting.NoPermission)
		_, err := m.applied.filterHooks[0](pullOf(retryTopic, "shop%refunds"))
		must(t, err)
		m.wantLog(t, "deadLetter=true", "could not be sent", "could not be sent", "could not be sent")
	})
}

func TestSomeOptionsAreRejectedOnlyForAnOrderlyListener(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		for want, option := range map[string]consumer.Option{
			"WithAutoCommit":        consumer.WithAutoCommit(false),
			"WithLimiter":           consumer.WithLimiter(func(string) {}),
			"for orderly consumers": consumer.WithConsumerOrder(false),
		} {
			m.factory.Listener.Orderly = false
			m.configure(option)
			must(t, m.Err())
			m.factory.Listener.Orderly = true
			m.configure(option)
			wantError(t, m.Err(), want)
		}
	})
}

func TestARetryLimitOfMinusOneMeansTheClientsDefault(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		m.configure(consumer.WithMaxReconsumeTimes(-1))
		wantEqual(t, "retries", m.factory.Sender.maxReconsumeTimes, 16)
	})
}

func TestThePrefetchIsLimitedUnlessTheUserSetsTheLimit(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		wantEqual(t, "megabytes by default", m.options.FieldByName("PullThresholdSizeForTopic").Int(), 64)
		m.configure(consumer.WithPullThresholdSizeForTopic(1000))
		wantEqual(t, "megabytes", m.options.FieldByName("PullThresholdSizeForTopic").Int(), 1000)
	})
}

func TestAClientWithOtherOptionsIsRejected(t *testing.T) {
	var s clientSettings
	s.err = s.copyFrom(reflect.ValueOf(struct{}{}))
	wantError(t, s.validate(rmq.Settings{}), "not supported")
}

func TestRequestsUseTheClientsCredentialsAndTLS(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		account := primitive.Credentials{AccessKey: "billing", SecretKey: "secret"}
		m.configure(consumer.WithCredentials(account))
		wantEqual(t, "credentials", m.brokers.Credentials, account)
		if withTLS, ok := backport.WithTLS[consumer.Option](); ok {
			m.configure(withTLS)
			wantEqual(t, "TLS with any certificate", m.brokers.TLS != nil && m.brokers.TLS.InsecureSkipVerify, true)
		}
	})
}

func TestEachConsumerHasItsOwnInstanceName(t *testing.T) {
	f := &Factory{Listener: rmq.Settings{Group: "billing", Log: discard}, Sender: new(Sender), OnAttach: func() {}}
	instance := func() string {
		c, err := consumer.NewPushConsumer(f.Options([]consumer.Option{consumer.WithNameServer([]string{"127.0.0.1:1"})})...)
		must(t, err)
		return *PrivateField[string](c, "defaultConsumer", "option", "ClientOptions", "InstanceName")
	}
	if first := instance(); first == instance() {
		t.Errorf("got the name %q twice", first)
	}
}

type fakeResolver struct {
	primitive.NsResolver
	addresses []string
}

func (r *fakeResolver) Resolve() []string { return r.addresses }

// Name servers are resolved every two minutes, and known addresses are never forgotten.
func TestNameServersAreResolvedPeriodicallyAndKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r fakeResolver
		nameServers := cached(&r)
		for i, step := range []struct {
			after       time.Duration
			found, want string
		}{
			{0, "", ""}, {0, "a", "a"}, {2 * time.Minute, "b", "a"}, {time.Second, "b", "b"},
			{time.Hour, "", "b"}, {0, "c", "b"},
		} {
			advance(step.after)
			r.addresses = strings.Fields(step.found)
			wantEqual(t, fmt.Sprint("step ", i), strings.Join(nameServers(), " "), step.want)
		}
	})
}
