package grpc

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/grpclistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

const (
	shortInvisible = 10 * time.Second // the shortest that the proxy allows

	// pastInvisible is the time after which a message has been redelivered unless it was renewed or settled. The broker
	// is about three seconds late.
	pastInvisible = shortInvisible + 7*time.Second
)

func useShortInvisible(o *grpclistener.Options) { o.Invisible = shortInvisible }

// wantFirstDelivery returns a value for Fixture.Handle, which checks that the broker has counted no earlier delivery.
func wantFirstDelivery(f *brokertest.Fixture) func(context.Context, brokertest.Message, int) error {
	return func(_ context.Context, m brokertest.Message, _ int) error {
		if got := m.Headers[deliveryHeader]; got != "1" {
			f.Errorf("%s has come as delivery %s, want 1", m.Headers[brokertest.IDHeader], got)
		}
		return nil
	}
}

// holdHandlers has all handlers wait until release is called.
func holdHandlers(f *brokertest.Fixture) (release func()) {
	released, release := context.WithCancel(f.Context())
	f.Handle = func(context.Context, brokertest.Message, int) error {
		<-released.Done()
		return nil
	}
	return release
}

func (r *relay) awaitDeliveries(f *brokertest.Fixture, n int64) {
	f.Helper()
	f.Await(fmt.Sprint(n, " deliveries"), func() bool { return r.deliveries.Load() >= n })
}

func (r *relay) wantDeliveries(f *brokertest.Fixture, want int64) {
	f.Helper()
	if got := r.deliveries.Load(); got != want {
		f.Errorf("got %d deliveries, want %d", got, want)
	}
}

func TestEveryBrokerIsRead(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 1)
	f.Handle = brokertest.FailByKey
	d.onEachBroker(func() { f.Create(orders, 2) })
	f.Consume()
	d.onEachBroker(func() {
		f.AwaitRuns(1, f.SendOrders(d.Broker, 4, 0, 1)...)
		dead := f.SendOrders("dead on "+d.Broker, 1)
		f.AwaitDeadLetter(dead[0])
		f.AwaitRuns(2, dead...)
	})
}

// TestAFrozenBrokerBlocksNoOther lets the frozen broker go on delivering, which is the worst case for memory.
func TestAFrozenBrokerBlocksNoOther(t *testing.T) {
	t.Parallel()
	const parallel = 4
	f, d := newFixture(t, 1)
	d.requireSecondBroker()
	r := d.useRelay()
	d.change = func(o *grpclistener.Options) { o.Invisible = time.Hour } // The listener gives up no acknowledgement.
	f.Options.Parallel = parallel
	d.Broker = "broker-b"
	f.Create(orders, 1)
	f.Consume()
	r.holdAcksToB.Lock()
	thaw := sync.OnceFunc(r.holdAcksToB.Unlock)
	defer thaw()
	frozen := f.SendOrders("frozen", 50)
	f.Await("the unacknowledged messages to pile up", func() bool { return len(f.Runs()) >= 2*parallel })
	d.Broker = "broker-a"
	healthy := f.SendOrders("healthy", 50)
	f.AwaitRuns(1, healthy...)
	if held := int(r.deliveries.Load()) - len(healthy); held > 3*parallel {
		t.Errorf("got %d messages of the frozen broker in memory, want at most %d", held, 3*parallel)
	}
	thaw()
	f.AwaitRuns(1, frozen...)
}

func TestATopicSpreadsToAnotherBroker(t *testing.T) {
	tier.Require(t, tier.Long)
	t.Parallel()
	f, d := newFixture(t, 1)
	d.requireSecondBroker()
	f.Consume()
	d.Broker = "broker-b"
	f.Create(orders, 1)
	f.AwaitRuns(1, f.SendOrders("order", 3)...)
}

// outage is a store that rejects all claims while down is true.
type outage struct {
	store.Store
	down atomic.Bool
}

// beginOutage gives the consumers that start from now on a store that is down.
func beginOutage(f *brokertest.Fixture) (end func()) {
	s := &outage{Store: f.Store}
	s.down.Store(true)
	f.Store = s
	return func() { s.down.Store(false) }
}

func (s *outage) Unwrap() store.Store { return s.Store }

func (s *outage) Claim(ctx context.Context, claims []store.Claim) {
	if !s.down.Load() {
		s.Store.Claim(ctx, claims)
		return
	}
	for i := range claims {
		claims[i].Err = &store.Error{Driver: "test", Op: "claim", Class: store.NotApplied, Err: errors.New("outage")}
	}
}

// claimOrder holds the key of the first order, as another consumer would.
func claimOrder(f *brokertest.Fixture) (release func()) {
	name := f.Driver.Name(orders)
	claim := store.Claim{
		Key: store.Key{Application: name, Topic: name, ID: "order-0"}, Owner: store.NewOwner(),
		Lease: time.Hour, AttemptRetention: time.Hour,
	}
	_, err := contract.Single(f.Store).Claim(f.Context(), claim)
	f.Must(err)
	return func() { f.Must(contract.Single(f.Store).Release(f.Context(), claim.Key, claim.Owner, false)) }
}

func TestWaitingCostsNoDelivery(t *testing.T) {
	t.Parallel()
	for name, block := range map[string]func(*brokertest.Fixture) (end func()){
		"a busy key": claimOrder,
		"an outage":  beginOutage,
		"an outage with RetryLater": func(f *brokertest.Fixture) func() {
			f.Options.Policy.OnStoreDown = dedup.RetryLater
			return beginOutage(f)
		},
	} {
		for _, retries := range tier.Pick(nil, []int{0}, []int{0, 1}) {
			t.Run(fmt.Sprintf("%s and %d retries", name, retries), func(t *testing.T) {
				t.Parallel()
				f, d := newFixture(t, retries)
				r := d.useRelay()
				d.change = useShortInvisible
				f.Options.Policy.StoreWait = time.Second
				f.Handle = wantFirstDelivery(f)
				end := block(f)
				f.Consume()
				ids := f.SendOrders("order", 1)
				r.awaitDeliveries(f, 1)
				time.Sleep(pastInvisible)
				f.AwaitRuns(0, ids...)
				r.wantDeliveries(f, 1)
				wantNoDeadLetter(f)
				end()
				f.AwaitRuns(1, ids...)
			})
		}
	}
}

// TestOnlyABusyKeySendsAMessageBack uses a group with three deliveries, of which only the first may go back.
func TestOnlyABusyKeySendsAMessageBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		block      func(*brokertest.Fixture) (end func())
		counted    bool  // the broker counts the delivery of a message that has gone back
		deliveries int64 // until the block ends
		stays      bool  // the last of them waits in the consumer
	}{
		"an outage":         {block: beginOutage, deliveries: 1, stays: true},
		"a busy key on 5.3": {block: claimOrder, counted: true, deliveries: 2, stays: true},
		"a busy key on 5.5": {block: claimOrder, deliveries: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, d := newFixture(t, 2)
			if !c.stays {
				d.requireFreeReturns()
			}
			r := d.useRelay()
			r.dropSuspend.Store(c.counted)
			d.change = useShortInvisible
			f.Options.Policy.StoreWait = time.Second
			if !c.counted {
				f.Handle = wantFirstDelivery(f)
			}
			end := c.block(f)
			f.Consume()
			ids := f.SendOrders("order", 1)
			r.awaitDeliveries(f, c.deliveries)
			if c.counted {
				f.AwaitLog("level=WARN", "is holding a worker")
			}
			if c.stays {
				time.Sleep(pastInvisible)
				r.wantDeliveries(f, c.deliveries)
			}
			end()
			f.AwaitRuns(1, ids...)
			wantNoDeadLetter(f)
		})
	}
}

func wantNoDeadLetter(f *brokertest.Fixture) {
	f.Helper()
	if dead := f.Read(brokertest.DeadLetters); len(dead) > 0 {
		f.Fatalf("got %d dead letters, want none", len(dead))
	}
}

func TestAStopInAnOutageCostsNoDelivery(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 0)
	d.requireFreeReturns()
	r := d.useRelay()
	f.Options.Policy.StoreWait = time.Second
	end := beginOutage(f)
	c := f.Consume()
	ids := f.SendOrders("order", 1)
	r.awaitDeliveries(f, 1)
	f.Must(c.Stop())
	end()
	f.Consume()
	f.Await("the run", func() bool {
		wantNoDeadLetter(f)
		return f.Runs()[ids[0]] == 1
	})
}

// stopWithBacklog stops a consumer with one worker while one message runs and a second one waits.
func stopWithBacklog(f *brokertest.Fixture, d *driver, backlog int) (ids []string) {
	r := d.useRelay()
	f.Options.Parallel = 1
	release := holdHandlers(f)
	c := f.Consume()
	ids = f.SendOrders("order", backlog)
	r.awaitDeliveries(f, 2)
	f.AwaitRuns(1, ids[0])
	var stopping sync.WaitGroup
	stopping.Go(func() { _ = c.Stop() }) // The fixture checks the error.
	f.Await("the drain", func() bool { return probe(d.latest, "/readyz") == http.StatusServiceUnavailable })
	time.Sleep(time.Second) // The probe changes a moment before the listener takes no more messages.
	release()
	stopping.Wait()
	return ids
}

func TestAStopStartsNoHandlerAndCostsNoDelivery(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 1)
	ids := stopWithBacklog(f, d, 20)
	f.AwaitRuns(0, ids[1:]...)
	if !d.countsReturns() {
		f.Handle = wantFirstDelivery(f)
	}
	f.ExpireRecords() // The first order would run again if its acknowledgement were lost.
	f.Consume()
	f.AwaitRuns(1, ids...)
}

func TestALastDeliveryRunsInTheDrain(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 0)
	stopWithBacklog(f, d, 2)
	if runs := f.Runs(); len(runs) != 2 {
		t.Errorf("got the runs %v, want both orders", runs)
	}
}

func TestLastDeliveryFromOpenPollRunsDuringDrain(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 0)
	r := d.useRelay()
	c := f.Consume()
	r.holdMessages.Lock()
	ids := f.SendOrders("order", 1)
	r.awaitDeliveries(f, 1)
	var stopping sync.WaitGroup
	stopping.Go(func() { _ = c.Stop() }) // The fixture checks the error.
	f.Await("the drain", func() bool { return probe(d.latest, "/readyz") == http.StatusServiceUnavailable })
	time.Sleep(time.Second) // The drain would end in this time, if it did not wait for the poll.
	r.holdMessages.Unlock()
	stopping.Wait()
	f.AwaitRuns(1, ids...)
}

func TestASlowMessageAndTheOneBehindItAreDeliveredOnce(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 3)
	r := d.useRelay()
	d.change = useShortInvisible
	f.Options.Parallel = 1
	release := holdHandlers(f)
	f.Consume()
	ids := f.SendOrders("order", 2)
	r.awaitDeliveries(f, 2)
	time.Sleep(pastInvisible)
	release()
	f.AwaitRuns(1, ids...)
	time.Sleep(pastInvisible) // An acknowledgement with the handle from before a renewal would have had no effect.
	r.wantDeliveries(f, 2)
}

// TestRenewedMessagesOfOnePollAreEachSettled needs the repair of receipt handles if the proxy runs in local mode.
func TestRenewedMessagesOfOnePollAreEachSettled(t *testing.T) {
	t.Parallel()
	const n = 4
	for name, c := range map[string]struct {
		result error
		dead   bool
	}{
		"a success":           {},
		"a failure":           {result: brokertest.ErrHandler},
		"a permanent failure": {result: dedup.Permanent(brokertest.ErrHandler), dead: true},
	} {
		for source, retried := range map[string]bool{"the topic": false, "the retry topic": true} {
			t.Run(name+" from "+source, func(t *testing.T) {
				t.Parallel()
				f, d := newFixture(t, 5)
				d.setRetriesWithDelay(5, 10*time.Minute)
				r := d.useRelay()
				d.change = useShortInvisible
				released, release := context.WithCancel(f.Context())
				defer release()
				f.Handle = func(context.Context, brokertest.Message, int) error {
					<-released.Done()
					return c.result
				}
				d.Commit(0)
				ids := f.SendOrders("order", n)
				if retried {
					d.abandon(n)
					d.awaitRetries(n)
				}
				f.Consume()
				f.AwaitRuns(1, ids...)
				f.Await("two renewals of each", func() bool { return r.renewals.Load() >= 2*n })
				release()
				var want, got []string
				if c.dead {
					want = ids
					f.Await("the dead letters", func() bool { return len(f.Read(brokertest.DeadLetters)) >= n })
				}
				time.Sleep(pastInvisible)
				r.wantDeliveries(f, n)
				for _, m := range f.Read(brokertest.DeadLetters) {
					got = append(got, m.Headers[brokertest.IDHeader])
				}
				if slices.Sort(got); !slices.Equal(got, want) {
					t.Errorf("got the dead letters %q, want %q", got, want)
				}
			})
		}
	}
}

// awaitRetries waits until the broker has put n orders into the retry topic.
func (d *driver) awaitRetries(n int) {
	d.Await("the retries", func() bool {
		resp, err := d.Try(d.Masters[d.Broker], rmqcluster.MaxOffset,
			rmqcluster.Fields{"topic": d.retryTopicOf(d.Group), "queueId": "0"}, "")
		return err == nil && resp.ExtFields["offset"] == fmt.Sprint(n)
	})
}

func TestAHandlerThatIgnoresItsContextLosesItsMessage(t *testing.T) {
	tier.Require(t, tier.Long)
	t.Parallel()
	f, d := newFixture(t, 1)
	d.change = useShortInvisible
	f.Options.Policy = dedup.Policy{Lease: time.Second, MaxConsumeTime: time.Second, StoreWait: time.Second}
	f.Handle = func(_ context.Context, _ brokertest.Message, run int) error {
		if run == 1 {
			<-f.Context().Done()
		}
		return nil
	}
	f.Consume()
	f.AwaitRuns(2, f.SendOrders("order", 1)...)
}

// failingReads is a store that can fail the read with which a listener detects an outage.
type failingReads struct {
	store.Store
	down atomic.Bool
}

func (s *failingReads) Unwrap() store.Store { return s.Store }

func (s *failingReads) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	if s.down.Load() {
		return nil, &store.Error{Driver: "test", Op: "read", Class: store.NotApplied, Err: errors.New("outage")}
	}
	return s.Store.GetMetadata(ctx, groups)
}

func TestWaitingMessagesLeaveOnlyWhileAllHandlersHang(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		retries         int
		maxConsumeTime  time.Duration
		mode            dedup.Mode
		outage, noReads bool
		leaves, warns   bool
	}{
		"all hang":                  {retries: 3, maxConsumeTime: time.Second, leaves: true, warns: true},
		"all hang in shadow mode":   {retries: 3, maxConsumeTime: time.Second, mode: dedup.Shadow, leaves: true, warns: true},
		"a last delivery":           {maxConsumeTime: time.Second, warns: true},
		"a backlog":                 {retries: 3},
		"an outage":                 {retries: 3, maxConsumeTime: time.Second, outage: true},
		"all hang during an outage": {retries: 3, maxConsumeTime: time.Second, noReads: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, d := newFixture(t, c.retries)
			r := d.useRelay()
			d.change = useShortInvisible
			f.Options.Parallel = 1
			f.Options.Policy = dedup.Policy{Mode: c.mode, Lease: c.maxConsumeTime, MaxConsumeTime: c.maxConsumeTime}
			released, release := context.WithCancel(f.Context())
			defer release()
			reads := &failingReads{Store: f.Store}
			f.Store = reads
			f.Handle = func(_ context.Context, m brokertest.Message, _ int) error {
				if m.Headers[brokertest.IDHeader] == "hung" {
					reads.down.Store(c.noReads)
					defer reads.down.Store(false)
					<-released.Done()
				}
				return nil
			}
			if c.outage {
				context.AfterFunc(released, beginOutage(f))
			}
			hung := f.Consume()
			f.Send(orders, brokertest.Order("hung"), brokertest.Order("waiting"))
			r.awaitDeliveries(f, 2)
			time.Sleep(pastInvisible)
			r.wantDeliveries(f, 2)
			f.Consume()
			if c.leaves {
				f.AwaitRuns(1, "waiting")
			} else {
				r.wantDeliveries(f, 2)
			}
			release()
			f.AwaitRuns(1, "hung", "waiting")
			time.Sleep(time.Second) // The first consumer must not run a message that has left it.
			f.Must(hung.Stop())
			f.AwaitRuns(1, "hung", "waiting")
			if got := strings.Count(f.Logged(), "have exceeded MaxConsumeTime"); got > 1 || (got == 1) != c.warns {
				f.Errorf("got %d warnings, want one: %v", got, c.warns)
			}
		})
	}
}

func TestAListenerPollsOnlyWhileAHandlerCanStart(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 1)
	r := d.useRelay()
	f.Options.Parallel = 1
	f.Options.Policy = dedup.Policy{Lease: time.Second, MaxConsumeTime: time.Second}
	release := holdHandlers(f)
	f.Consume()
	f.SendOrders("hung", 1)
	f.AwaitLog("level=WARN", "have exceeded MaxConsumeTime")
	ids := f.SendOrders("later", 1)
	time.Sleep(3 * time.Second)
	r.wantDeliveries(f, 1)
	release()
	f.AwaitRuns(1, ids...)
}

func TestABacklogStaysOnTheBroker(t *testing.T) {
	t.Parallel()
	const parallel = 4
	f, d := newFixture(t, 1)
	r := d.useRelay()
	f.Options.Parallel = parallel
	release := holdHandlers(f)
	f.Consume()
	ids := f.SendOrders("order", 50)
	r.awaitDeliveries(f, parallel+1)
	f.Await("all handlers to run", func() bool { return len(f.Runs()) >= parallel })
	time.Sleep(3 * time.Second)
	if running, received := len(f.Runs()), r.deliveries.Load(); running > parallel || received > 2*parallel {
		t.Errorf("got %d handlers and %d messages, want at most %d and %d", running, received, parallel, 2*parallel)
	}
	release()
	f.AwaitRuns(1, ids...)
}

func TestAPermanentFailureIsADeadLetterImmediately(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 3)
	r := d.useRelay()
	d.change = useShortInvisible
	f.Handle = func(context.Context, brokertest.Message, int) error { return dedup.Permanent(brokertest.ErrHandler) }
	f.Consume()
	f.AwaitDeadLetter(f.SendOrders("order", 1)[0])
	time.Sleep(pastInvisible) // The message would be redelivered if it were not acknowledged, too.
	r.wantDeliveries(f, 1)
}

// TestAFailedLastDeliveryIsRecordedAsDead leaves the message attempts, so that only the group's limit can end it.
func TestAFailedLastDeliveryIsRecordedAsDead(t *testing.T) {
	t.Parallel()
	f, _ := newFixture(t, 1)
	f.Options.Policy.MaxAttempts = 10
	f.Handle = brokertest.FailByKey
	f.Consume()
	ids := f.SendOrders("dead", 1)
	f.AwaitDeadLetter(ids[0])
	f.AwaitRuns(2, ids...)
	a, err := admin.New(f.Store, admin.Options{})
	f.Must(err)
	if dead, _, err := a.Select(f.Context(), admin.Selection{Status: admin.Dead}); len(dead) != 1 {
		t.Errorf("got the dead keys %v and %v, want one", dead, err)
	}
}

func TestARetryWaitsForTheDelayOfTheGroup(t *testing.T) {
	t.Parallel()
	const delay = 8 * time.Second
	f, d := newFixture(t, 1)
	d.setRetriesWithDelay(1, delay)
	var failedAt atomic.Pointer[time.Time]
	f.Handle = func(ctx context.Context, m brokertest.Message, run int) error {
		now := time.Now()
		if before := failedAt.Swap(&now); before != nil && now.Sub(*before) < delay {
			t.Errorf("the message came again after %v, want %v or more", now.Sub(*before), delay)
		}
		return brokertest.FailByKey(ctx, m, run)
	}
	f.Consume()
	f.AwaitRuns(2, f.SendOrders("retry", 1)...)
}

// TestMessagesComeThroughAMappedPort connects as through Docker. The proxy's routes name its own port.
func TestMessagesComeThroughAMappedPort(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 1)
	r := d.useRelay()
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("order", 1)...)
	if r.deliveries.Load() == 0 {
		t.Error("the message came from the proxy's own port, want the port of Server.Endpoint")
	}
}

// TestAListenerOutlastsANetworkFault has a handler finish during the fault, so its acknowledgement fails at first.
func TestAListenerOutlastsANetworkFault(t *testing.T) {
	t.Parallel()
	for name, startFault := range map[string]func(*relay){
		"cut":    func(r *relay) { r.Refuse(true) },
		"silent": func(r *relay) { r.BlackHole(true) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, d := newFixture(t, 5)
			r := d.useRelay()
			d.change = useShortInvisible
			release := holdHandlers(f)
			c := f.Consume()
			ids := f.SendOrders("before", 1)
			f.AwaitRuns(1, ids...)
			startFault(r)
			release()
			f.AwaitGauge(c, "broker_problems", 1)
			f.AwaitLog("level=ERROR", "cannot be read from "+d.Broker)
			ids = append(ids, f.SendOrders("during", 3)...)
			r.Heal()
			f.AwaitGauge(c, "broker_problems", 0)
			f.AwaitRuns(1, ids...)
		})
	}
}

func TestAnAcknowledgementIsRepeatedAfterACut(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 0) // The message would become a dead letter if it were not acknowledged.
	r := d.useRelay()
	d.change = func(o *grpclistener.Options) { o.Invisible = 2 * shortInvisible }
	release := holdHandlers(f)
	c := f.Consume()
	f.AwaitRuns(1, f.SendOrders("order", 1)...)
	r.Refuse(true)
	release()
	f.AwaitGauge(c, "broker_problems", 1)
	r.Heal()
	time.Sleep(shortInvisible + pastInvisible)
	wantNoDeadLetter(f)
}

func TestRejectedResponseIsSentAgain(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 1)
	r := d.useRelay()
	r.rejectAcks.Store(1)
	f.Consume()
	f.SendOrders("order", 1)
	wait.Until(t, "the message is acknowledged", func() bool { return r.acks.Load() > 0 })
	r.wantDeliveries(f, 1)
}
