package listener

import (
	"context"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// This file lists callbacks and interceptors as people write them for the plain client. The test that runs them is in
// broker_plain_test.go.

// habit is a user's code, and what becomes of the order that it gets.
type habit struct {
	callback    func(ctx context.Context, m message, o *orderLog) (consumeResult, error) // nil charges and succeeds
	interceptor primitive.Interceptor
	inBatch     bool // The order has two messages, with different keys, that arrive in one batch.
	resent      bool // The producer sends the order again after its first run.

	// alter changes the request that stores the order's message. The callback may then see other values than on the
	// plain client.
	alter func(fields map[string]string)

	want    ending // with the plain client, and through the library unless there is an exception
	ordered ending // replaces want for an ordered consumer, unless it is zero

	onlyConcurrent bool
	except         []exception // The first one that applies counts.
}

// exception is a deliberate difference from the plain client.
type exception struct {
	difference
	only string // a part of the consumer's name, such as "ordered" or "enforce"; "" for all
	want ending
}

// difference is the place where the manual explains an exception, and a quote from there.
type difference struct{ link, quote string }

const habitsInManual = "existing-service.md#check-what-your-callback-returns"

var (
	resendIsSkipped     = difference{habitsInManual, "a repair job's resend is skipped"}
	errorIsRetried      = difference{habitsInManual, "`ConsumeSuccess` together with an error"}
	orderedNeverSkips   = difference{habitsInManual, "`ConsumeRetryLater` on an ordered consumer"}
	panicIsRetried      = difference{"handlers.md#what-a-handler-can-return", "recovers from the panic"}
	changesAreLocal     = difference{"handlers.md#decode-or-modify-the-message", "still has the original content"}
	orderedLimitIsExact = difference{"rocketmq.md#client-options", "the plain client retries once more"}
	orderedHasNoBatches = difference{"rocketmq.md#batches", "one message at a time"}
	failureIsNotHidden  = difference{"rocketmq.md#interceptors", "A failed handler is retried"}
	earlyErrorIsRetried = difference{"rocketmq.md#interceptors", "fails before calling `next`"}
	lateErrorIsDead     = difference{"rocketmq.md#interceptors", "fails after the handler has succeeded"}
	resendRunsAgain     = difference{"rocketmq.md#interceptors", "a replay or a resend repeats the handler"}
	firstFailureStands  = difference{"rocketmq.md#interceptors", "the first failure stands"}
	someRunsAreLeftOut  = difference{habitsInManual, "ran on an instance without the library"}
)

// habitRetries is the consumers' WithMaxReconsumeTimes.
const habitRetries = 2

var habits = map[string]habit{
	"succeeds": {want: acked(1)},
	"fails once": {
		callback: failingOnce(func(ctx context.Context) (consumeResult, error) { return failureOf(ctx), errBoom }),
		want:     acked(1),
	},
	"always fails after its work": {
		callback: func(ctx context.Context, _ message, o *orderLog) (consumeResult, error) {
			o.charge(ctx)
			return failureOf(ctx), nil
		},
		want: deadLetter(1 + habitRetries), ordered: deadLetter(2 + habitRetries),
		except: []exception{{orderedLimitIsExact, "ordered", deadLetter(1 + habitRetries)}},
	},
	"returns ConsumeRetryLater once": {
		callback: failingOnce(func(context.Context) (consumeResult, error) { return retry, nil }),
		want:     acked(1), ordered: acked(0),
		except: []exception{{orderedNeverSkips, "ordered", acked(1)}},
	},
	"returns success with an error once": {
		callback: failingOnce(func(context.Context) (consumeResult, error) { return success, errBoom }),
		want:     acked(0), except: []exception{{errorIsRetried, "", acked(1)}},
	},
	"returns success without the work, and a repair job resends": {
		callback: failingOnce(func(context.Context) (consumeResult, error) { return success, nil }), resent: true,
		want: acked(1), except: []exception{{resendIsSkipped, "enforce", acked(0)}},
	},
	"panics once": {
		callback: failingOnce(func(context.Context) (consumeResult, error) { panic("broken") }),
		want:     unacked(0), except: []exception{{panicIsRetried, "", acked(1)}},
		onlyConcurrent: true, // The plain ordered consumer can crash the process.
	},
	"hands the work and its context to a goroutine": {
		callback: func(ctx context.Context, _ message, o *orderLog) (consumeResult, error) {
			time.AfterFunc(100*time.Millisecond, func() { o.charge(ctx) })
			return success, nil
		},
		want: acked(1),
	},
	"gives up by ReconsumeTimes": {
		callback: func(ctx context.Context, m message, o *orderLog) (consumeResult, error) {
			if m.ReconsumeTimes > 0 {
				return success, nil
			}
			o.charge(ctx)
			return failureOf(ctx), nil
		},
		want: acked(1),
	},
	"checks for a duplicate only on a retry, and the order has run without the library": {
		alter: func(fields map[string]string) { fields["reconsumeTimes"] = "1" }, onlyConcurrent: true,
		callback: func(ctx context.Context, m message, o *orderLog) (consumeResult, error) {
			if m.ReconsumeTimes > 0 { // The check finds the earlier run's work.
				return success, nil
			}
			return charging(ctx, m, o)
		},
		want: acked(0), except: []exception{{someRunsAreLeftOut, "", acked(1)}},
	},
	"gives up by BornTimestamp, and the broker rejects its retry": {
		alter: func(fields map[string]string) {
			fields["bornTimestamp"] = "1"
			room := 32767 - 130 - len(fields["properties"]) // A retry's own properties do not fit.
			fields["properties"] += "padding\x01" + strings.Repeat("x", room) + "\x02"
		},
		callback: func(ctx context.Context, m message, o *orderLog) (consumeResult, error) {
			if o.isFirstRun() {
				return retry, nil
			}
			if time.Since(time.UnixMilli(m.BornTimestamp)) > 24*time.Hour {
				return success, nil
			}
			return charging(ctx, m, o)
		},
		want: acked(0), onlyConcurrent: true,
	},
	"saves the message on its last delivery": {
		callback: func(ctx context.Context, m message, o *orderLog) (consumeResult, error) {
			if m.ReconsumeTimes < habitRetries {
				return failureOf(ctx), nil
			}
			return charging(ctx, m, o)
		},
		want: acked(1),
	},
	"chooses its retry delay": {
		callback: failingOnce(func(ctx context.Context) (consumeResult, error) {
			if c, ok := primitive.GetOrderlyCtx(ctx); ok {
				c.SuspendCurrentQueueTimeMillis = 20
			}
			if c, ok := primitive.GetConcurrentlyCtx(ctx); ok {
				c.DelayLevelWhenNextConsume = 1
			}
			return failureOf(ctx), nil
		}),
		want: acked(1),
	},
	"asks for a dead letter with the delay level -1": {
		callback: failingOnce(func(ctx context.Context) (consumeResult, error) {
			c, _ := primitive.GetConcurrentlyCtx(ctx)
			c.DelayLevelWhenNextConsume = -1
			return retry, nil
		}),
		want: deadLetter(0), onlyConcurrent: true,
	},
	"notes its progress in the message, and fails once": {
		callback: func(ctx context.Context, m message, o *orderLog) (consumeResult, error) {
			if m.Flag == 0 {
				o.charge(ctx)
				m.Flag = 1
			}
			if o.isFirstRun() {
				return failureOf(ctx), nil
			}
			return success, nil
		},
		want: acked(2), ordered: acked(1),
		except: []exception{{changesAreLocal, "ordered", acked(2)}},
	},
	"has one effect for a whole batch": {
		inBatch: true, want: acked(1), except: []exception{{orderedHasNoBatches, "ordered", acked(2)}},
	},

	"an interceptor adds a value": {
		interceptor: func(ctx context.Context, request, reply any, next primitive.Invoker) error {
			return next(context.WithValue(ctx, tenantKey{}, "acme"), request, reply)
		},
		want: acked(1),
	},
	"an interceptor replaces a value": {
		interceptor: func(ctx context.Context, request, reply any, next primitive.Invoker) error {
			return next(primitive.WithMethod(context.WithoutCancel(ctx), "traced"), request, reply)
		},
		want: acked(1),
	},
	"an interceptor decrypts the body": {
		interceptor: func(ctx context.Context, request, reply any, next primitive.Invoker) error {
			request.([]message)[0].Body = []byte("decrypted")
			return next(ctx, request, reply)
		},
		want: acked(1),
	},
	"an interceptor's deadline ends the first run": {
		interceptor: func(ctx context.Context, request, reply any, next primitive.Invoker) error {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
			defer cancel()
			return next(ctx, request, reply)
		},
		callback: func(ctx context.Context, m message, o *orderLog) (consumeResult, error) {
			if o.isFirstRun() {
				<-ctx.Done()
				return failureOf(ctx), ctx.Err()
			}
			return charging(context.WithoutCancel(ctx), m, o)
		},
		want: acked(1),
	},
	"an interceptor drops the message": {
		interceptor: func(context.Context, any, any, primitive.Invoker) error { return nil },
		want:        acked(0),
	},
	"an interceptor retries the callback": {
		interceptor: func(ctx context.Context, request, reply any, next primitive.Invoker) error {
			if err := next(ctx, request, reply); err == nil {
				return nil
			}
			return next(ctx, request, reply)
		},
		callback: failingOnce(func(ctx context.Context) (consumeResult, error) { return failureOf(ctx), errBoom }),
		want:     acked(1),
	},
	"an interceptor changes a property, and retries the callback": {
		interceptor: func(ctx context.Context, request, reply any, next primitive.Invoker) error {
			if err := next(ctx, request, reply); err == nil {
				return nil
			}
			request.([]message)[0].WithProperty("span", "second")
			return next(ctx, request, reply)
		},
		callback: failingOnce(func(ctx context.Context) (consumeResult, error) { return failureOf(ctx), errBoom }),
		want:     acked(1), except: []exception{{firstFailureStands, "", acked(2)}},
	},
	"an interceptor turns a failure into a success": {
		interceptor: afterNext(func() (consumeResult, error) { return success, nil }).intercept,
		callback:    failingOnce(func(ctx context.Context) (consumeResult, error) { return failureOf(ctx), nil }),
		want:        acked(0), except: []exception{{failureIsNotHidden, "", acked(1)}},
	},
	"an interceptor recovers a panic": {
		interceptor: func(ctx context.Context, request, reply any, next primitive.Invoker) error {
			defer func() { _ = recover() }()
			return next(ctx, request, reply)
		},
		callback: failingOnce(func(context.Context) (consumeResult, error) { panic("broken") }),
		want:     acked(0), except: []exception{{failureIsNotHidden, "", acked(1)}},
	},
	"an interceptor returns an error instead of calling next": {
		interceptor: func(context.Context, any, any, primitive.Invoker) error { return errBoom },
		want:        acked(0), except: []exception{{earlyErrorIsRetried, "", deadLetter(0)}},
	},
	"an interceptor returns an error after a success": {
		interceptor: afterNext(func() (consumeResult, error) { return success, errBoom }).intercept,
		want:        acked(1), except: []exception{{lateErrorIsDead, "", deadLetter(1)}},
	},
	"an interceptor returns an error after a success, and the producer resends": {
		interceptor: afterNext(func() (consumeResult, error) { return success, errBoom }).intercept, resent: true,
		want: acked(2), except: []exception{{resendRunsAgain, "", deadLetter(2)}},
	},
	"an interceptor returns an error after a batch": {
		interceptor: afterNext(func() (consumeResult, error) { return success, errBoom }).intercept,
		inBatch:     true, onlyConcurrent: true,
		want: acked(1), except: []exception{{lateErrorIsDead, "", deadLetter(1)}},
	},
	"an interceptor panics after a success": {
		interceptor: afterNext(func() (consumeResult, error) { panic("broken") }).intercept, onlyConcurrent: true,
		want: unacked(1), except: []exception{{lateErrorIsDead, "", deadLetter(1)}},
	},
	"an interceptor times out while the callback continues": {
		interceptor: func(ctx context.Context, request, reply any, next primitive.Invoker) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			go func() { _ = next(context.WithValue(ctx, expireKey{}, cancel), request, reply) }()
			<-ctx.Done()
			return context.DeadlineExceeded
		},
		callback: func(ctx context.Context, m message, o *orderLog) (consumeResult, error) {
			ctx.Value(expireKey{}).(context.CancelFunc)()
			time.Sleep(50 * time.Millisecond)
			return charging(context.WithoutCancel(ctx), m, o)
		},
		want: acked(1), except: []exception{{lateErrorIsDead, "", deadLetter(1)}},
	},
	"an interceptor asks for a retry once after a success": {
		interceptor: func(ctx context.Context, request, reply any, next primitive.Invoker) error {
			err := next(ctx, request, reply)
			if request.([]message)[0].ReconsumeTimes > 0 {
				return err
			}
			reply.(*consumer.ConsumeResultHolder).ConsumeResult = failureOf(ctx)
			return errBoom
		},
		want: acked(2),
	},
	"an interceptor always sets ConsumeRetryLater after a success": {
		interceptor: afterNext(func() (consumeResult, error) { return retry, nil }).intercept,
		want:        deadLetter(1 + habitRetries), ordered: acked(1),
		except: []exception{{lateErrorIsDead, "ordered", deadLetter(1)}},
	},
}

type (
	tenantKey struct{}
	expireKey struct{} // Its value ends an interceptor's wait. A real timeout could expire before the callback starts.
)

func charging(ctx context.Context, _ message, o *orderLog) (consumeResult, error) {
	o.charge(ctx)
	return success, nil
}

// failingOnce returns a callback that calls fail in an order's first run, and charges the order in later runs.
func failingOnce(
	fail func(context.Context) (consumeResult, error),
) func(context.Context, message, *orderLog) (consumeResult, error) {
	return func(ctx context.Context, m message, o *orderLog) (consumeResult, error) {
		if o.isFirstRun() {
			return fail(ctx)
		}
		return charging(ctx, m, o)
	}
}
