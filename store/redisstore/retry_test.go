package redisstore_test

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// afterHook is a go-redis hook that calls after with the error of every try of a
// call on records. The greetings of a new connection pass through hooks, too.
type afterHook struct{ after func(error) }

func onRecords(cmd redis.Cmder) bool {
	return cmd.Name() == "set" || strings.HasPrefix(cmd.Name(), "eval")
}

func (a afterHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (a afterHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if onRecords(cmd) {
			a.after(err)
		}
		return err
	}
}

func (a afterHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		err := next(ctx, cmds)
		if onRecords(cmds[0]) || cmds[0].Name() == "hmget" {
			a.after(err)
		}
		return err
	}
}

// behindProxy returns a Store whose replies p can lose, with a connection that is
// warm, on a server that has all scripts, and the number of tries made since.
func behindProxy(t *testing.T, change func(*redis.Options)) (*testserver.Proxy, opened, *atomic.Int32) {
	t.Helper()
	p := testserver.NewProxy(t, shared(t).Options().Addr)
	client := connect(t, p.Addr(), func(o *redis.Options) {
		shortReadTimeout(o)
		o.PoolSize = 1 // so that the next call uses the connection that is warm
		o.PipelinePoolSize = -1
		if change != nil {
			change(o)
		}
	})
	// Inspect sends every script. It does not repeat INFO after a timeout, so it gets a client that waits.
	if _, err := open(t, shared(t)).Inspect(within(t, ample)); err != nil {
		t.Fatal(err)
	}
	s := open(t, client)
	claims(t, s, request(newKey(), store.NewOwner()), 1)
	tries := new(atomic.Int32)
	client.AddHook(afterHook{func(error) { tries.Add(1) }})
	return p, s, tries
}

func TestALostReplyIsRepeatedAndRecognizedByItsOwnerID(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*testserver.Proxy){
		"swallowed": func(p *testserver.Proxy) { p.SwallowReplies(1) },
		"cut":       func(p *testserver.Proxy) { p.CutReplies(1) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, s, tries := behindProxy(t, nil)
			ctx := within(t, ample)
			k := newKey()
			a := store.NewOwner()
			b := store.NewOwner()

			lose(p)
			claims(t, s, request(k, a), 1)
			lose(p)
			if errs := renewAll(ctx, s, []store.Renewal{{Key: k, Owner: a}, {Key: newKey(), Owner: a}}); errs[0] != nil ||
				!errors.Is(errs[1], store.ErrNotOwner) {
				t.Errorf("renew: got %v, want renewed and not owner", errs)
			}
			lose(p)
			if err := s.Release(ctx, k, a, true); err != nil {
				t.Errorf("release: %v", err)
			}
			lose(p)
			claims(t, s, request(k, b), 2)
			lose(p)
			completes(t, s, k, b, store.Completed)
			want := int32(10)                    // two for each of five calls
			if got := tries.Load(); got < want { // a busy server may be too late, too
				t.Errorf("got %d tries, want %d", got, want)
			}
		})
	}
}

// timeoutConn reports the end of its connection as a read timeout, so that a test decides which read times out.
type timeoutConn struct{ net.Conn }

func (c timeoutConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		return n, &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}
	}
	return n, nil
}

func TestALostReplyWithoutRetriesMayBeApplied(t *testing.T) {
	t.Parallel()
	p, s, tries := behindProxy(t, func(o *redis.Options) {
		o.MaxRetries = -1
		o.ReadTimeout = ample
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return timeoutConn{conn}, err
		}
	})
	k := newKey()
	a := store.NewOwner()
	p.CutReplies(1)
	v, err := s.Claim(within(t, ample), request(k, a))
	if v.State != 0 || store.ErrorClassOf(err) != store.MaybeApplied || tries.Load() != 1 {
		t.Fatalf("claim: got %+v, %v after %d tries, want an unknown outcome after one", v, err, tries.Load())
	}
	wantState(t, open(t, shared(t)), k, store.Busy) // it had been applied
	claims(t, s, request(k, a), 1)
}

func TestARejectionAfterALostReplyMayBeApplied(t *testing.T) {
	t.Parallel()
	p := testserver.NewProxy(t, shared(t).Options().Addr)
	client := connect(t, p.Addr(), dialOnce)
	s := open(t, client)
	claims(t, s, request(newKey(), store.NewOwner()), 1)

	client.AddHook(afterHook{func(error) { p.Refuse(true) }})
	k := newKey()
	p.CutReplies(1)
	_, err := s.Claim(within(t, ample), request(k, store.NewOwner()))
	if got := store.ErrorClassOf(err); got != store.MaybeApplied || !isRefused(err) {
		t.Errorf("reply lost, then refused: got %v (%v), want an unknown outcome", err, got)
	}
	wantState(t, open(t, shared(t)), k, store.Busy) // it had been applied

	_, err = s.Claim(within(t, ample), request(newKey(), store.NewOwner()))
	if got := store.ErrorClassOf(err); got != store.NotApplied || !isRefused(err) {
		t.Errorf("refused from the start: got %v (%v), want %v", err, got, store.NotApplied)
	}
}

// refusedThenSilent is a hook that fails the first try like a closed port, and never replies to the others.
type refusedThenSilent struct {
	afterHook
	tries *atomic.Int32
}

func (h refusedThenSilent) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := error(&net.OpError{Op: "dial", Err: errors.New("connection refused")})
		if h.tries.Add(1) > 1 {
			<-ctx.Done()
			err = ctx.Err()
		}
		cmd.SetErr(err)
		return err
	}
}

func TestDeadlineErrorIncludesEarlierFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // whose time waits for a busy machine
		client := connect(t, "127.0.0.1:1", dialOnce)
		client.AddHook(refusedThenSilent{afterHook{func(error) {}}, new(atomic.Int32)})
		_, err := open(t, client).Claim(within(t, 200*time.Millisecond), request(newKey(), store.NewOwner()))
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "connection refused") {
			t.Errorf("got %v, want the refused connection and the deadline", err)
		}
	})
}

// classAtDeadline returns a function that gives the error class of a claim of k that has missed a short deadline. On a
// machine that stalls, the deadline can pass before the claim is sent, for example while the store reads its marker.
func classAtDeadline(client *redis.Client, k store.Key) func() store.ErrorClass {
	var sent atomic.Bool
	client.AddHook(replyHook{intercept: func(cmd redis.Cmder) (error, bool) {
		if slices.Contains(cmd.Args(), any(recordName(k))) {
			sent.Store(true)
		}
		return nil, false
	}})
	return func() store.ErrorClass {
		if sent.Load() {
			return store.MaybeApplied
		}
		return store.NotApplied
	}
}

func isRefused(err error) bool {
	var e *net.OpError
	return errors.As(err, &e) && e.Op == "dial"
}

func TestAContextThatHasEndedCostsNoIO(t *testing.T) {
	t.Parallel()
	client := connect(t, "127.0.0.1:1", nil)
	client.AddHook(afterHook{func(error) { t.Error("something was sent") }})
	s := open(t, client)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	overdue, cancel := context.WithDeadline(t.Context(), time.Now().Add(-time.Second))
	defer cancel()
	k := newKey()
	a := store.NewOwner()
	for _, ctx := range []context.Context{canceled, overdue} {
		errs := []error{}
		_, err := s.Claim(ctx, request(k, a))
		errs = append(errs, err)
		_, err = s.Complete(ctx, k, a, time.Hour)
		errs = append(errs, err, s.Release(ctx, k, a, true), s.DeadLetter(ctx, k, a, time.Hour))
		_, err = s.FencingToken(ctx, k, a)
		errs = append(errs, err)
		errs = append(errs, renewAll(ctx, s, []store.Renewal{{Key: k, Owner: a}, {Key: k, Owner: a}})...)
		for _, err := range errs {
			if !errors.Is(err, ctx.Err()) || store.ErrorClassOf(err) != store.NotApplied {
				t.Errorf("got %v (%v), want %v, not applied", err, store.ErrorClassOf(err), ctx.Err())
			}
		}
	}
}

// A black hole takes what is sent. Calls must end with their deadline whether
// the connection was there before or not.
func TestACallIntoABlackHoleEndsWithItsDeadline(t *testing.T) {
	p := testserver.NewProxy(t, shared(t).Options().Addr)
	for name, warm := range map[string]bool{"new connection": false, "warm connection": true} {
		t.Run(name, func(t *testing.T) {
			p.Heal()
			s := open(t, connect(t, p.Addr(), nil))
			if warm {
				claims(t, s, request(newKey(), store.NewOwner()), 1)
			}
			p.BlackHole(true)
			if claimBeforeDeadline(t, s) {
				t.Error("a black hole has granted a claim")
			}
		})
	}
}

func TestConcurrentCallsIntoBlackHoleEndAtTheirDeadlines(t *testing.T) {
	p := testserver.NewProxy(t, shared(t).Options().Addr)
	s := open(t, connect(t, p.Addr(), func(o *redis.Options) { o.PoolSize = 100 }))
	claims(t, s, request(newKey(), store.NewOwner()), 1)
	var callers sync.WaitGroup
	for range 64 {
		callers.Go(func() {
			for claimBeforeDeadline(t, s) {
			}
		})
	}
	p.BlackHole(true)
	callers.Wait()
}

// claimBeforeDeadline reports whether a claim with a short deadline is granted. The call must end long before the
// client's read timeout. Tests under synctest check the exact time.
func claimBeforeDeadline(t *testing.T, s opened) bool {
	const deadline = 200 * time.Millisecond
	ctx, cancel := context.WithTimeout(t.Context(), deadline)
	defer cancel()
	from := time.Now()
	v, err := s.Claim(ctx, request(newKey(), store.NewOwner()))
	if err == nil && v.State == store.Claimed {
		return true
	}
	if v.State != 0 || err == nil || store.ErrorClassOf(err) == store.NotRetryable {
		t.Errorf("claim: got %v, %v, want an error that permits a repeat", v, err)
	}
	if took := time.Since(from); took > ample/2 {
		t.Errorf("a claim with a deadline of %v took %v", deadline, took)
	}
	return false
}
