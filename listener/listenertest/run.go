package listenertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// maxDeliveries stops a run whose message is never acknowledged, for example because the callback always panics.
const maxDeliveries = 40

// probeWait is how long a run waits before it delivers to a paused topic again. It exceeds the first probe intervals.
const probeWait = 400 * time.Millisecond

// Run is one run of [TestCrashes]. Only Effect and String are safe for concurrent use. The
// zero Run injects no faults, so other tests can use it with the same fakes.
type Run struct {
	// Records is the store, which survives crashes. The default is an empty memstore. Set
	// it before Start to test with another store, such as a new sqlitestore for [dedup.StepTx].
	Records store.Store

	fault   Fault
	at      faultPoint
	start   func(*Consumer, store.Store) error
	log     commitLog
	process *process // the process that gets the next delivery
	started int      // how many processes have been started
	broken  error    // an error in the test setup, not in the program under test

	unrecorded bool // a completion was rejected, so a message may be acknowledged without a record

	mu         sync.Mutex // guards what follows, and the marked fields of process and delivery
	seen       map[faultPoint]int
	points     []faultPoint // in the order in which they were reached
	fired      bool
	deliveries []*delivery
}

func newRun(at faultPoint, f Fault) *Run {
	records, err := memstore.New(memstore.Options{})
	return &Run{Records: records, fault: f, at: at, broken: err}
}

// String describes the run's fault and where it is injected, such as crash after "charge". The second occurrence of the
// same point is written as crash after "charge" #2.
func (r *Run) String() string {
	if r.fault == 0 {
		return r.fault.String()
	}
	return fmt.Sprintf("%v %v", r.fault, r.at)
}

// Start starts a simulated process. The start function must create the listener with records (not with your own store)
// and subscribe it to c. It is called again for each process that restarts after a crash or takes over a message.
func (r *Run) Start(start func(c *Consumer, records store.Store) error) {
	r.start = start
	r.restart()
}

// Deliver delivers msgs as one batch until they are acknowledged or dead-lettered, and returns the last Response.
// Messages that were sent back are redelivered as if from the retry topic. Suspended messages are redelivered to the
// same process, and messages with no response to a new process. Instead of waiting for delays, Deliver expires the
// previous process's claims. The run fails if the messages are not finished after 40 deliveries.
func (r *Run) Deliver(msgs ...*primitive.Message) Response {
	if r.process == nil {
		r.fail(errors.New("Deliver was called before Start"))
	}
	if r.broken != nil {
		return Response{Err: r.broken}
	}
	copies := make([]*primitive.MessageExt, len(msgs))
	for i, m := range msgs {
		copies[i] = r.process.consumer.Message(m)
	}
	a := r.finish(copies)
	if a.Disposition != Acknowledged {
		return a
	}
	fault := r.reach(faultPoint{step: acknowledgement})
	if fault == DuplicateAfterAck || r.unrecorded {
		r.unrecorded = false
		r.restart()
		r.finish(copies)
	}
	return a
}

// finish redelivers messages until they are acknowledged or become dead letters.
func (r *Run) finish(copies []*primitive.MessageExt) (a Response) {
	for range maxDeliveries {
		if r.broken != nil {
			return Response{Err: r.broken}
		}
		p := r.process
		if a = p.deliver(copies); errors.Is(a.Err, rmq.ErrTxInCrashTest) {
			r.fail(a.Err)
			return a
		}
		switch a.Disposition {
		case Acknowledged, DeadLettered:
			return a
		case SentBack:
			for i, m := range copies {
				copies[i] = p.consumer.Retry(m, a.DelayLevel)
			}
			p.expireClaims() // a real retry delay is longer than the rest of the lease
		case Suspended:
			p.expireClaims()
			if a.Result == consumer.ConsumeRetryLater { // The topic is paused, and only time makes a probe due.
				time.Sleep(probeWait)
			}
		default:
			r.restart()
		}
	}
	r.fail(fmt.Errorf("still not finished after %d deliveries; last result: %v", maxDeliveries, a))
	return a
}

// restart expires the claims of the current process and starts a replacement.
func (r *Run) restart() {
	if r.process != nil {
		r.process.expireClaims()
	}
	r.started++
	r.process = newProcess(r, r.started)
	err := r.start(r.process.consumer, &faultyStore{r.Records, r.process})
	if errors.Is(err, dedup.ErrTxUnsupported) {
		err = rmq.ErrTxInCrashTest
	}
	if err != nil {
		r.fail(fmt.Errorf("start: %w", err))
	}
}

// Effect calls do and returns its error. It marks do as an effect, so that [TestCrashes] can
// inject a fault there. Effect may then panic, exit the goroutine, return [ErrRejected] without
// calling do, or return [ErrReplyLost] after calling it. Call it in the handler or in a fake of your
// database or payment service, with the handler's context.
func (r *Run) Effect(ctx context.Context, name string, do func() error) error {
	t := r.deliveryOf(ctx)
	t.exitIfDead()
	fault := r.reach(faultPoint{effect: name, inTx: ctx.Value(inTransaction{}) != nil})
	switch fault {
	case CrashBefore:
		t.crash()
	case PanicBefore:
		t.panic()
	case Rejected:
		t.addStep(name + " rejected")
		return ErrRejected
	case LeaseLost, Canceled:
		r.takeOver(ctx, t, fault == Canceled)
	}
	err := do()
	t.addStep(name)
	switch {
	case fault == CrashAfter:
		t.crash()
	case fault == PanicAfter:
		t.panic()
	case fault == ReplyLost && err == nil:
		t.addStep("reply lost")
		return ErrReplyLost
	}
	return err
}

// takeOver simulates a lost lease: a second process finishes the messages of a delivery that is still running in the
// first. The first can claim nothing meanwhile, or its claim of the next message in a queue would block the second.
func (r *Run) takeOver(ctx context.Context, t *delivery, canceled bool) {
	t.addStep("lease lost")
	mine := r.process
	unlock := mine.lockClaims()
	defer unlock()
	r.restart()
	r.finish(slices.Clone(t.msgs))
	r.process = mine
	if canceled && ctx.Done() != nil {
		select {
		case <-ctx.Done():
		case <-time.After(settings.MaxConsumeTime): // A wrapped callback is never canceled.
		}
	}
}

// reach is called at each point where a fault can be injected. It returns this run's fault if it is due there, or 0.
func (r *Run) reach(p faultPoint) Fault {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seen == nil {
		r.seen = make(map[faultPoint]int)
	}
	r.seen[p]++
	p.nth = r.seen[p]
	r.points = append(r.points, p)
	if r.fired || r.fault == 0 || p != r.at {
		return 0
	}
	r.fired = true
	return r.fault
}

// try runs the test body once, and returns a *failure if the body or the run failed.
func (r *Run) try(body func(*Run) error) error {
	err := body(r)
	if r.fault != 0 && !r.fired {
		r.fail(errors.New("the fault point was not reached again: the test must behave the same way in every run"))
	}
	err = errors.Join(err, r.broken)
	if err == nil {
		return nil
	}
	return &failure{Point: r.String(), Trace: r.trace(), Err: err}
}

func (r *Run) fail(err error) {
	if r.broken == nil {
		r.broken = err
	}
}
