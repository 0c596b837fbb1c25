package listener

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// interceptorCase delivers a batch through an interceptor, and then sends its orders again past that interceptor. Each
// letter in its strings is a message: the lower case is its key, so "a" and "A" are duplicates.
type interceptorCase struct {
	interceptor middleware
	firstRun    func(context.Context) error // is called after the first insert of "a"; nil succeeds
	batch       string
	result      consumeResult
	dead        string // the messages that become dead letters, without a transaction
	saved       string // the rows in the end, without a transaction
	savedInTx   string // if that differs; "-" is no row
}

// dropping returns a middleware that leaves out the messages with the given bodies.
func dropping(bodies string) middleware {
	return func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
		return next(ctx, slices.DeleteFunc(msgs, func(m message) bool { return strings.Contains(bodies, string(m.Body)) })...)
	}
}

// afterNext returns a middleware that calls next, and then returns what f does.
func afterNext(f func() (consumeResult, error)) middleware {
	return func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
		_, _ = next(ctx, msgs...)
		return f()
	}
}

func inGoroutine(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = next(ctx, msgs...)
	}()
	<-ended
	return success, nil
}

func TestAnInterceptorAroundEachKindOfHandler(t *testing.T) {
	fail := func(context.Context) error { return errBoom }
	succeeds := func() (consumeResult, error) { return success, nil }
	cases := map[string]interceptorCase{
		"drops the only message":     {interceptor: dropping("a"), batch: "a", saved: "a"},
		"drops a part of a batch":    {interceptor: dropping("b"), batch: "abc", saved: "abc"},
		"drops a whole batch":        {interceptor: dropping("abc"), batch: "abc", saved: "abc"},
		"drops the first of two":     {interceptor: dropping("a"), batch: "aAb", saved: "Ab"},
		"passes messages one by one": {interceptor: oneByOne, batch: "abc", saved: "abc"},
		"returns an error after the handler": {
			interceptor: afterNext(func() (consumeResult, error) { return success, errBoom }),
			batch:       "ab", result: retry, dead: "ab", saved: "ab",
		},
		"returns AlreadyDone after the handler": {
			interceptor: afterNext(func() (consumeResult, error) { return success, dedup.AlreadyDone(errBoom) }),
			batch:       "a", result: retry, dead: "a", saved: "a",
		},
		"returns NotStarted after the handler": {
			interceptor: afterNext(func() (consumeResult, error) { return success, dedup.NotStarted(errBoom) }),
			batch:       "a", result: retry, dead: "a", saved: "a",
		},
		"returns an error after a part of a batch": {
			interceptor: func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				_, _ = dropping("b")(ctx, msgs, next)
				return success, errBoom
			},
			batch: "ab", result: retry, dead: "a", saved: "ab",
		},
		"asks for a retry after the handler": {
			interceptor: afterNext(func() (consumeResult, error) { return retry, nil }),
			batch:       "a", result: retry, saved: "aa", savedInTx: "a",
		},
		"panics after the handler": {
			interceptor: afterNext(func() (consumeResult, error) { panic("broken") }),
			batch:       "a", result: retry, dead: "a", saved: "a",
		},
		"says that the work is done": {
			interceptor: func(context.Context, []message, listener.Callback) (consumeResult, error) {
				return success, dedup.AlreadyDone(errBoom)
			},
			batch: "a", result: retry, saved: "a",
		},
		"hides a failure": {
			interceptor: afterNext(succeeds), firstRun: fail, batch: "a", result: retry, saved: "aa", savedInTx: "a",
		},
		"has a goroutine, in which the handler panics": {
			interceptor: inGoroutine, firstRun: func(context.Context) error { panic("broken") },
			batch: "a", result: retry, saved: "aa", savedInTx: "a",
		},
		"has a goroutine, which the handler ends": {
			interceptor: inGoroutine, firstRun: func(context.Context) error { runtime.Goexit(); return nil },
			batch: "a", result: retry, saved: "aa", savedInTx: "a",
		},
		"passes AlreadyDone on": {
			interceptor: oneByOne, firstRun: func(context.Context) error { return dedup.AlreadyDone(errBoom) },
			batch: "a", saved: "a", savedInTx: "-",
		},
		"replaces the context": {
			interceptor: func(_ context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				return next(context.Background(), msgs...)
			},
			firstRun: func(ctx context.Context) error {
				if _, ok := dedup.FromContext(ctx); !ok {
					return errors.New("the context is not that of the claim")
				}
				return nil
			},
			batch: "a", saved: "a",
		},
	}
	for name, c := range cases {
		for _, kind := range []string{"Each", "Wrap", "Tx", "TxBatch"} {
			t.Run(name+"/"+kind, func(t *testing.T) { c.run(t, kind) })
		}
	}

	twice := func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
		_, _ = next(ctx, msgs...)
		return next(ctx, cloneAll(msgs)...)
	}
	rebuilding := func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
		for _, m := range msgs {
			m.OffsetMsgId = ""
		}
		return next(ctx, msgs...)
	}
	for name, c := range map[string]interceptorCase{
		"retries the handler/Each": {interceptor: twice, firstRun: fail, batch: "a", saved: "aa"},
		"retries the handler/Tx":   {interceptor: twice, firstRun: fail, batch: "a", result: retry, saved: "a"},
		"repeats a success/Tx":     {interceptor: twice, batch: "a", result: retry, saved: "a"},
		"builds new messages/Each": {interceptor: rebuilding, batch: "ab", saved: "ab"},
		"builds new messages/Wrap": {interceptor: rebuilding, batch: "ab", result: retry, saved: "ab"},
		"passes on two parts, and one is already done/Tx": {
			interceptor: func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				part := cloneAll(msgs)[0]
				part.Body = []byte("part")
				return next(ctx, part, msgs[0])
			},
			firstRun: func(context.Context) error { return dedup.AlreadyDone(errBoom) },
			batch:    "a", result: retry, saved: "a",
		},
		"hides the failure of a part with the same body/Each": {
			interceptor: func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				_, _ = next(ctx, msgs...)
				msgs[0].WithProperty("part", "2")
				return next(ctx, msgs...)
			},
			firstRun: fail, batch: "a", result: retry, saved: "aaa",
		},
		"hides the failure of a part/Each": {
			interceptor: func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				_, _ = next(ctx, msgs...)
				msgs[0].Body = []byte("part")
				return next(ctx, msgs...)
			},
			firstRun: fail, batch: "a", result: retry, saved: "aapart",
		},
	} {
		t.Run(name, func(t *testing.T) { c.run(t, name[strings.Index(name, "/")+1:]) })
	}
}

func (c interceptorCase) run(t *testing.T, kind string) {
	r, db := onSQLite(t)
	if _, err := db.Exec("CREATE TABLE orders (body TEXT NOT NULL)"); err != nil {
		t.Fatal(err)
	}
	interceptor := c.interceptor
	r.intercept(t, func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
		return interceptor(ctx, msgs, next)
	})
	var first sync.Once
	save := func(ctx context.Context, tx *sql.Tx, msgs []message) (err error) {
		if cancelable := ctx.Done() != nil; cancelable == (kind == "Wrap") {
			t.Errorf("got a cancelable context: %v; want one except with Wrap", cancelable)
		}
		exec := db.ExecContext
		if tx != nil {
			exec = tx.ExecContext
		}
		for _, m := range msgs {
			if _, err := exec(ctx, "INSERT INTO orders VALUES (?)", string(m.Body)); err != nil {
				return err
			}
			if c.firstRun != nil {
				first.Do(func() { err = c.firstRun(ctx) })
			}
		}
		return err
	}
	cb := r.handlerOfKind(kind, save)

	if got, _ := consume(t, cb, lettered(c.batch)...); got != c.result {
		t.Errorf("got the result %v, want %v", got, c.result)
	}
	if got := r.count(func(e dedup.Event) bool { return e.Prevented }); got > 0 && c.firstRun == nil {
		t.Errorf("got %d prevented duplicates, want none", got)
	}
	interceptor = oneByOne
	for _, m := range lettered(strings.ToLower(c.batch)) {
		if strings.HasPrefix(kind, "Tx") || !strings.Contains(c.dead, m.GetKeys()) {
			want(t, cb, success, 0, m)
			continue
		}
		want(t, cb, retry, -1, m)
		isExplained := func(e dedup.Event) bool {
			return e.Key.ID == m.GetKeys() && strings.Contains(fmt.Sprint(e.Err), "the handler succeeded")
		}
		if got := r.count(isExplained); got != 1 {
			t.Errorf("%s: got %d errors that mention the handler's success, want 1", m.GetKeys(), got)
		}
	}
	saved := c.saved
	if strings.HasPrefix(kind, "Tx") {
		saved = cmp.Or(c.savedInTx, saved)
	}
	var got string
	err := db.QueryRow("SELECT COALESCE(GROUP_CONCAT(body, '' ORDER BY body), '-') FROM orders").Scan(&got)
	if err != nil || got != saved {
		t.Errorf("got the rows %q, %v; want %q", got, err, saved)
	}
}

func TestTheClaimOutlastsAnInterceptorThatLeavesTheHandlerRunning(t *testing.T) {
	for name, end := range map[string]func(){"returns": func() {}, "panics": func() { panic("broken") }} {
		t.Run(name, func(t *testing.T) {
			r, _ := onSQLite(t)
			started := make(chan struct{})
			r.intercept(t, func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
				go func() { _, _ = next(ctx, msgs...) }()
				<-started
				end()
				return success, nil
			})
			want(t, r.Each(func(ctx context.Context, _ message) error {
				close(started)
				time.Sleep(100 * time.Millisecond)
				if _, err := dedup.FencingToken(ctx); err != nil {
					t.Errorf("got %v, want the handler to have its claim", err)
				}
				return errBoom
			}), retry, 0, lettered("a")...)
			if got := r.count(outcome(dedup.Failed)); got != 1 {
				t.Errorf("got %d failures, want 1", got)
			}
		})
	}
}

// intercept gives the listener a consumer with an interceptor. The consumer is never started.
func (f *fixture) intercept(t *testing.T, m middleware) {
	t.Helper()
	_, err := f.NewPushConsumer(consumer.WithNameServer([]string{"127.0.0.1:1"}), consumer.WithInterceptor(m.intercept),
		consumer.WithInstance(store.NewOwner().String()), consumer.WithConsumeMessageBatchMaxSize(8))
	if err != nil {
		t.Fatal(err)
	}
}

// handlerOfKind returns the callback of the listener's method with the given name. h gets no tx from Each and Wrap.
func (f *fixture) handlerOfKind(kind string, h listener.TxBatchHandler) listener.Callback {
	switch kind {
	case "Each":
		return f.Each(func(ctx context.Context, m message) error { return h(ctx, nil, []message{m}) })
	case "Wrap":
		return f.Wrap(func(ctx context.Context, msgs ...message) (consumeResult, error) { return success, h(ctx, nil, msgs) })
	case "Tx":
		return f.Tx(func(ctx context.Context, tx *sql.Tx, m message) error { return h(ctx, tx, []message{m}) })
	}
	return f.TxBatch(h)
}

// lettered returns a message for each letter. Its body is the letter, and its key the lower case of that.
func lettered(letters string) (msgs []message) {
	for i, letter := range letters {
		m := orders(strings.ToLower(string(letter)))[0]
		m.Body = []byte(string(letter))
		m.OffsetMsgId = fmt.Sprint("offset", i)
		m.Queue = &primitive.MessageQueue{Topic: m.Topic}
		msgs = append(msgs, m)
	}
	return msgs
}
