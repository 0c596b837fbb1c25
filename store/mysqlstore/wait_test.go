package mysqlstore_test

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// It looks at the goroutines of all stores, so it does not run beside others.
func TestNoGoroutineIsLeftAfterWait(t *testing.T) {
	proxy := testserver.NewProxy(t, testserver.Shared(t, "DEDUP_TEST_MARIADB"))
	s := migrated(t, pool(t, proxy.Addr(), ""), mysqlstore.Options{})
	proxy.BlackHole(true)
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
			defer cancel()
			if _, err := contract.Single(s).Claim(ctx, request(newKey(), store.NewOwner())); err == nil {
				t.Error("a claim without a response: got no error")
			}
		})
	}
	all.Wait()
	if err := s.Wait(within(t, ample)); err != nil {
		t.Fatalf("wait: %v", err)
	}
	if left := sending(); left != "" {
		t.Errorf("after Wait there is\n%s", left)
	}
	proxy.Heal()
	proxy.Cut() // connections opened in the meantime stay dead
	if err := claimAndComplete(s, newKey()); err != nil {
		t.Errorf("after it all: %v", err)
	}
}

// sending is the stack of a goroutine that sends calls of a store, if there is one.
func sending() string {
	text := make([]byte, 4<<20)
	text = text[:runtime.Stack(text, true)]
	for stack := range strings.SplitSeq(string(text), "\n\n") {
		if strings.Contains(stack, "mysqlstore.(*executor).execBatch") {
			return stack
		}
	}
	return ""
}

func TestWaitCoversBatchesOfCanceledCallers(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := migrated(t, db, mysqlstore.Options{})
		if err := s.Wait(within(t, ample)); err != nil {
			t.Errorf("wait for nothing: %v", err)
		}
		// One call waits for a row alone, others that come meanwhile in a group.
		ctx, leave := context.WithCancel(context.Background())
		defer leave()
		var all sync.WaitGroup
		keys := newKeys(4)
		for _, k := range keys {
			claims(t, s, request(k, store.NewOwner()), 1)
			locked(t, db, s, k)
		}
		for _, k := range keys {
			all.Go(func() { _, _ = contract.Single(s).Complete(ctx, k, store.NewOwner(), time.Hour) })
		}
		var waited error
		for start := time.Now(); waited == nil && time.Since(start) < ample; {
			brief, stop := context.WithTimeout(context.Background(), time.Millisecond)
			waited = s.Wait(brief)
			stop()
		}
		if !errors.Is(waited, context.DeadlineExceeded) {
			t.Errorf("wait beside a group that waits for a row: got %v, want %v", waited, context.DeadlineExceeded)
		}
		leave()
		all.Wait()
		if err := s.Wait(within(t, ample)); err != nil {
			t.Errorf("wait: %v", err)
		}
	})
}

func TestEveryCallToASilentServerEndsAtItsDeadline(t *testing.T) {
	t.Parallel()
	const deadline = 50 * time.Millisecond
	held := request(newKey(), store.NewOwner())
	calls := func(ctx context.Context, f *fakeServer) map[string]func() error {
		all := operations(ctx, f.s, held)
		all["claim a batch"] = func() error { return f.claim(ctx, 5) }
		return all
	}
	for name := range calls(t.Context(), new(fakeServer)) {
		onFake(t, name, nil, func(t *testing.T, f *fakeServer) {
			claims(t, f.s, held, 1)
			f.play(script{"": {silence{}}})
			start := time.Now()
			var callers sync.WaitGroup
			for range 4 {
				callers.Go(func() {
					err := calls(within(t, deadline), f)[name]()
					if took := time.Since(start); !errors.Is(err, context.DeadlineExceeded) || took != deadline {
						t.Errorf("got %v after %v, want the deadline after %v", err, took, deadline)
					}
				})
			}
			callers.Wait()
			wantFailure(t, f.s.Wait(within(t, 2*time.Second)), failure{})
		})
	}
}
