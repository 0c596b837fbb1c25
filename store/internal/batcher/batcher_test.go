package batcher_test

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
)

var limits = batcher.Limits{MaxInFlight: 2, FullSize: 4, SlowAfter: 50 * time.Millisecond, MaxSlow: 2, MinTimeout: time.Second}

// server executes groups, each for as long as its first call says.
type server struct {
	mu     sync.Mutex
	groups [][]string
}

type request struct {
	key  string
	took time.Duration
	done bool
}

func (s *server) send(_ context.Context, calls []*request) {
	var names []string
	for _, c := range calls {
		names = append(names, c.key)
	}
	s.mu.Lock()
	s.groups = append(s.groups, names)
	s.mu.Unlock()
	time.Sleep(calls[0].took)
	for _, c := range calls {
		c.done = true
	}
}

// sent are the groups so far.
func (s *server) sent() [][]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.groups)
}

func play(t *testing.T, script func(t *testing.T, s *server, do func(key string, took, patience time.Duration) error)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &server{}
		var background batcher.Tasks
		l := batcher.New(limits, &background, func(r *request) string { return r.key }, s.send)
		script(t, s, func(key string, took, patience time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			r := &request{key: key, took: took}
			_, err := l.Do(ctx, r)
			if err == nil && !r.done {
				t.Errorf("%s: returned without being executed", key)
			}
			return err
		})
		if err := background.Wait(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestLoneCallIsSentImmediatelyAndLaterOnesAreBatched(t *testing.T) {
	t.Parallel()
	play(t, func(t *testing.T, s *server, do func(string, time.Duration, time.Duration) error) {
		var all sync.WaitGroup
		all.Go(func() { do("first", 10*time.Millisecond, time.Minute) })
		synctest.Wait()
		for _, key := range []string{"a", "b", "c"} {
			all.Go(func() { do(key, time.Millisecond, time.Minute) })
		}
		all.Wait()
		if got := s.sent(); len(got) != 2 || !slices.Equal(got[0], []string{"first"}) || len(got[1]) != 3 {
			t.Errorf("got groups %v, want the first alone and then the three others", got)
		}
	})
}

func TestAFullBatchDoesNotWaitForEarlierBatches(t *testing.T) {
	t.Parallel()
	play(t, func(t *testing.T, s *server, do func(string, time.Duration, time.Duration) error) {
		var all sync.WaitGroup
		all.Go(func() { do("first", 40*time.Millisecond, time.Minute) })
		synctest.Wait()
		start := time.Now()
		for _, key := range []string{"a", "b", "c", "d"} {
			all.Go(func() {
				do(key, time.Millisecond, time.Minute)
				if took := time.Since(start); took > 2*time.Millisecond {
					t.Errorf("%s waited %v for the first", key, took)
				}
			})
		}
		all.Wait()
	})
}

func TestASlowBatchDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	play(t, func(t *testing.T, s *server, do func(string, time.Duration, time.Duration) error) {
		var all sync.WaitGroup
		all.Go(func() { do("locked", time.Hour, 2*time.Hour) })
		synctest.Wait()
		start := time.Now()
		do("a", time.Millisecond, time.Minute)
		if took := time.Since(start); took > limits.SlowAfter+time.Millisecond {
			t.Errorf("a call waited %v for one that is overdue after %v", took, limits.SlowAfter)
		}
		all.Wait()
	})
}

func TestCallsForOneRecordKeepTheirOrder(t *testing.T) {
	t.Parallel()
	play(t, func(t *testing.T, s *server, do func(string, time.Duration, time.Duration) error) {
		var all sync.WaitGroup
		all.Go(func() { do("other", 10*time.Millisecond, time.Minute) })
		synctest.Wait()
		if err := do("k", time.Hour, 20*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the end of the caller's patience", err)
		}
		start := time.Now() // the call for k is still in flight, with a one-second grace period
		if err := do("k", time.Millisecond, 2*time.Hour); err != nil {
			t.Error(err)
		}
		if took := time.Since(start); took < 50*time.Minute {
			t.Errorf("the next call about the record came after %v, beside the one before", took)
		}
		all.Wait()
	})
}

func TestCallCanceledBeforeSendingIsNeverSent(t *testing.T) {
	t.Parallel()
	play(t, func(t *testing.T, s *server, do func(string, time.Duration, time.Duration) error) {
		var all sync.WaitGroup
		all.Go(func() { do("first", 30*time.Millisecond, time.Minute) })
		synctest.Wait()
		all.Go(func() {
			if err := do("gone", time.Millisecond, 10*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want the end of the caller's patience", err)
			}
		})
		all.Go(func() { do("stays", time.Millisecond, time.Minute) })
		all.Wait()
		if got, want := s.sent(), [][]string{{"first"}, {"stays"}}; !slices.EqualFunc(got, want, slices.Equal) {
			t.Errorf("got groups %v, want %v", got, want)
		}
	})
}

func TestBatchesInFlightAreLimitedWhenNoneReturns(t *testing.T) {
	t.Parallel()
	play(t, func(t *testing.T, s *server, do func(string, time.Duration, time.Duration) error) {
		var all sync.WaitGroup
		for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
			all.Go(func() { do(key, time.Hour, 3*time.Hour) })
			time.Sleep(2 * limits.SlowAfter)
		}
		synctest.Wait()
		if got := len(s.sent()); got != limits.MaxSlow {
			t.Errorf("got %d groups on their way, want %d", got, limits.MaxSlow)
		}
		all.Wait()
	})
}

func TestOnlyCallsToADistantServerDoNotWaitForEachOther(t *testing.T) {
	t.Parallel()
	const near = 100 * time.Microsecond
	const far = time.Millisecond
	trips := func(n int, took ...time.Duration) []time.Duration { return slices.Repeat(took, n) }
	for name, c := range map[string]struct {
		history    []time.Duration
		pool, want int
	}{
		"near":                   {trips(20, near), 20, 1},
		"distant":                {trips(20, far), 20, 10},
		"a small pool":           {trips(20, far), 3, 1},
		"a pool without a limit": {trips(20, far), 0, 16},
		"near and busy":          {trips(4, append(trips(1, near), trips(500, far)...)...), 20, 1},
		"near, after an outage":  {trips(1, near, time.Minute, time.Minute), 20, 1},
		"has moved away":         {append(trips(20, near), trips(1000, far)...), 20, 10},
		"has come near":          {append(trips(1000, far), near), 20, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var s server
				limits := limits
				limits.FullSize = 100
				limits.MaxDistant = func() int { return batcher.PoolShare(c.pool) }
				l := batcher.New[string](limits, &batcher.Tasks{}, nil, s.send)
				for _, took := range c.history {
					l.Do(t.Context(), &request{took: took})
				}
				for range 20 {
					occupied(t, l, time.Hour)
				}
				if got := len(s.sent()) - len(c.history); got != c.want {
					t.Errorf("got %d batches in flight, want %d", got, c.want)
				}
				time.Sleep(time.Minute)
				if got, want := len(s.sent())-len(c.history), max(c.want, limits.MaxSlow); got != want {
					t.Errorf("while the server is silent: got %d batches in flight, want %d", got, want)
				}
				time.Sleep(2 * time.Hour)
			})
		})
	}
}

func TestOnlyFrequentCallsToANearServerLinger(t *testing.T) {
	t.Parallel()
	const (
		near     = 60 * time.Microsecond
		far      = time.Millisecond
		frequent = 50 * time.Microsecond
		rare     = time.Millisecond
	)
	for name, c := range map[string]struct {
		roundTrip, gap time.Duration
		allowedEvery   int // which calls may linger; 0: none
		wantLinger     bool
	}{
		"frequent calls linger":                  {near, frequent, 1, true},
		"calls do not linger without permission": {near, frequent, 0, false},
		"rare calls do not linger":               {near, rare, 1, false},
		"calls to a far server do not linger":    {far, frequent, 1, false},
		"a call without permission ends a wait":  {near, frequent, 2, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var background batcher.Tasks
				l := limits
				l.FullSize = 16
				l.MaxDistant = func() int { return 100 }
				q := batcher.New[string](l, &background, nil, new(server).send)
				var lingered atomic.Bool
				var calls sync.WaitGroup
				for i := range 1000 {
					allowed := c.allowedEvery > 0 && i%c.allowedEvery == 0
					ctx := context.Background()
					if allowed {
						ctx = contract.AllowLinger(ctx)
					}
					calls.Go(func() {
						start := time.Now()
						_, _ = q.Do(ctx, &request{took: c.roundTrip}) // This context never ends.
						waited := time.Since(start) - c.roundTrip
						switch {
						case i < 500: // The batcher is still learning.
						case c.roundTrip == far && waited > 0, allowed && waited > near:
							lingered.Store(true)
						case waited > near:
							t.Errorf("call %d waited %v without permission", i, waited)
						}
					})
					if i%10 > 0 { // Every tenth call overlaps with the next.
						time.Sleep(c.gap)
					}
				}
				calls.Wait()
				if got := lingered.Load(); got != c.wantLinger {
					t.Errorf("calls lingered: got %t, want %t", got, c.wantLinger)
				}
			})
		})
	}
}

func TestCallersThatWakeUpTogetherShareBatchesToADistantServer(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		const callers = 8
		const rounds = 200
		var s server
		limits := limits
		limits.MaxDistant = func() int { return callers }
		l := batcher.New[string](limits, &batcher.Tasks{}, nil, s.send)
		var all sync.WaitGroup
		for range callers {
			all.Go(func() {
				for range rounds {
					r := &request{took: time.Millisecond}
					if _, err := l.Do(context.Background(), r); err != nil || !r.done {
						t.Errorf("got %v and executed = %v", err, r.done)
					}
				}
			})
		}
		all.Wait()
		if got := len(s.sent()); got > callers*rounds*3/4 {
			t.Errorf("got %d batches for %d calls, want them to share", got, callers*rounds)
		}
	})
}
