package redisstore_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/storetest"
)

// breaking breaks what passes p, every few milliseconds until the test ends:
// replies and requests in the middle of a pipeline, whole replies, connections.
func breaking(t *testing.T, p *testserver.Proxy, maxInterval time.Duration) {
	stop := make(chan struct{})
	var ended sync.WaitGroup
	ended.Go(func() {
		random := rand.New(rand.NewPCG(1, 1))
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Duration(random.Int64N(int64(maxInterval)))):
			}
			switch random.IntN(8) {
			case 0, 1, 2:
				p.BreakReplies(1)
			case 3, 4:
				p.BreakRequests(1)
			case 5:
				p.CutReplies(1)
			case 6:
				p.Cut()
			case 7:
				p.Delay(time.Duration(random.IntN(int(2 * time.Millisecond))))
			}
		}
	})
	t.Cleanup(func() {
		close(stop)
		ended.Wait()
	})
}

func TestNothingIsDoubledByPipelinesThatBreak(t *testing.T) {
	t.Parallel()
	p := testserver.NewProxy(t, shared(t).Options().Addr)
	client := connect(t, p.Addr(), func(o *redis.Options) {
		o.MinRetryBackoff = time.Millisecond
		o.MaxRetryBackoff = 4 * time.Millisecond
	})
	s := open(t, client)
	claims(t, s, request(newKey(), store.NewOwner()), 1) // tries the fast path
	breaking(t, p, 10*time.Millisecond)
	var broken atomic.Int64
	client.AddHook(afterHook{func(err error) {
		if err != nil && !isServerReply(err) {
			broken.Add(1)
		}
	}})
	var callers sync.WaitGroup
	for range 32 {
		callers.Go(func() {
			for broken.Load() < 100 {
				runsOnce(t, s, newKey(), store.NewOwner())
			}
		})
	}
	callers.Wait()
}

func isServerReply(err error) bool {
	var e redis.Error
	return errors.As(err, &e)
}

// runsOnce claims and completes, and retries both until they get a reply. A
// command that was sent twice would show as a second attempt, as a key that is
// busy, or as a completion of somebody else's.
func runsOnce(t *testing.T, s opened, k store.Key, token store.Owner) {
	for {
		v, err := s.Claim(within(t, ample), request(k, token))
		if err == nil && v == (store.ClaimResult{State: store.Claimed, Attempt: 1}) {
			break
		}
		if err == nil || store.ErrorClassOf(err) == store.NotRetryable {
			t.Errorf("claim: got %+v, %v, want claimed attempt 1", v, err)
			return
		}
	}
	for {
		c, err := s.Complete(within(t, ample), k, token, time.Hour)
		if err == nil && c == store.Completed {
			return
		}
		if err == nil || store.ErrorClassOf(err) == store.NotRetryable {
			t.Errorf("complete: got %v, %v, want completed", c, err)
			return
		}
	}
}

// classifyingStore is a Store whose callers wait for a few milliseconds only, and whose
// failures are reported in the suite's terms: a call that may have been applied is a lost reply.
type classifyingStore struct{ *redisstore.Store }

func (s classifyingStore) Claim(ctx context.Context, claims []store.Claim) {
	ctx, cancel := briefly(ctx)
	defer cancel()
	s.Store.Claim(ctx, claims)
	for i := range claims {
		claims[i].Err = inWords(claims[i].Err)
	}
}

func (s classifyingStore) Settle(ctx context.Context, settlements []store.Settlement) {
	ctx, cancel := briefly(ctx)
	defer cancel()
	s.Store.Settle(ctx, settlements)
	for i := range settlements {
		settlements[i].Err = inWords(settlements[i].Err)
	}
}

func (s classifyingStore) Renew(ctx context.Context, renewals []store.Renewal) {
	ctx, cancel := briefly(ctx)
	defer cancel()
	s.Store.Renew(ctx, renewals)
	for i := range renewals {
		renewals[i].Err = inWords(renewals[i].Err)
	}
}

func (s classifyingStore) SaveSteps(ctx context.Context, k store.Key, t store.Owner, steps store.Steps) error {
	ctx, cancel := briefly(ctx)
	defer cancel()
	return inWords(s.Store.SaveSteps(ctx, k, t, steps))
}

func (s classifyingStore) LoadSteps(ctx context.Context, k store.Key, t store.Owner) (store.Steps, error) {
	ctx, cancel := briefly(ctx)
	defer cancel()
	steps, err := s.Store.LoadSteps(ctx, k, t)
	return steps, inWords(err)
}

func briefly(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, time.Millisecond+rand.N(5*time.Millisecond))
}

func inWords(err error) error {
	if err == nil || errors.Is(err, store.ErrNotOwner) {
		return err
	}
	switch store.ErrorClassOf(err) {
	case store.NotApplied:
		return errors.Join(flakystore.ErrInjected, err)
	case store.MaybeApplied:
		return errors.Join(flakystore.ErrInjected, err)
	}
	return err
}

// Calls that break in the middle of a pipeline, and calls whose callers leave
// them on the wire, must still look as if they had happened one after the other.
func TestHistoriesOverBrokenPipelines(t *testing.T) {
	t.Parallel()
	p := testserver.NewProxy(t, shared(t).Options().Addr)
	s := open(t, connect(t, p.Addr(), func(o *redis.Options) { o.MaxRetries = -1 }))
	claims(t, s, request(newKey(), store.NewOwner()), 1) // tries the fast path
	breaking(t, p, 4*time.Millisecond)
	h := storetest.Harness{New: func(testing.TB) store.Store { return classifyingStore{s.Store} }}
	found := false
	h.Select = func(name string) bool {
		selected := strings.Contains(name, "are linearizable")
		found = found || selected
		return selected
	}
	for range tier.Pick(2, 5, 5) {
		storetest.Run(t, h)
	}
	if !found {
		t.Error("the suite has no case of this name")
	}
	if err := s.Wait(within(t, ample)); err != nil {
		t.Errorf("calls that were left: %v", err)
	}
}

func TestNoClaimOutlivesItsLeaseOnceTheServerRespondsAgain(t *testing.T) {
	t.Parallel()
	server := testserver.Redis(t)
	client := connect(t, server.Addr(), shortReadTimeout)
	s := open(t, client)
	claims(t, s, request(newKey(), store.NewOwner()), 1)
	const lease = time.Second
	keys := make([]store.Key, 64)
	var callers sync.WaitGroup
	server.Pause()
	for i := range keys {
		keys[i] = newKey()
		callers.Go(func() {
			r := request(keys[i], store.NewOwner())
			r.Lease = lease
			if _, err := s.Claim(within(t, 200*time.Millisecond), r); err == nil {
				t.Error("a frozen server has granted a claim")
			}
			_ = s.Release(within(t, 50*time.Millisecond), r.Key, r.Owner, false) // the server does not respond
		})
	}
	callers.Wait()
	server.Resume()
	resumed := time.Now()
	held := 0
	for _, k := range keys {
		for tries := 0; ; tries++ {
			v, err := s.Claim(within(t, ample), request(k, store.NewOwner()))
			if err != nil {
				t.Fatal(err)
			}
			if v.State == store.Claimed {
				break
			}
			if tries == 0 {
				held++
			}
			if passed := time.Since(resumed); v.LeaseLeft > lease || passed > ample {
				t.Fatalf("%v after the server was back a key is still %+v", passed, v)
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	t.Logf("%d of %d claims were held until their lease was over", held, len(keys))
}
