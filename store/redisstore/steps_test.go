package redisstore_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// largestSteps have the largest length, and the bytes that mean something in a record, in a Lua pattern and in RESP.
var largestSteps = store.NewSteps(9, strings.Repeat("|1:%\x00\xff\r\n", store.MaxSteps/8-1))

func saves(t *testing.T, s opened, k store.Key, owner store.Owner, steps store.Steps) {
	t.Helper()
	if err := s.Store.SaveSteps(within(t, ample), k, owner, steps); err != nil {
		t.Fatalf("save steps: %v", err)
	}
}

func loads(t *testing.T, s opened, k store.Key, owner store.Owner, want store.Steps) {
	t.Helper()
	if got, err := s.Store.LoadSteps(within(t, ample), k, owner); got != want || err != nil {
		t.Fatalf("load steps: got %.20q (%d bytes), %v, want %.20q (%d bytes)", got, len(got), err, want, len(want))
	}
}

func TestStepsFollowTheRecordAndLeaveItsExpiry(t *testing.T) {
	t.Parallel()
	client := shared(t)
	s := open(t, client)
	ctx := within(t, ample)
	k := newKey()
	a := store.NewOwner()
	b := store.NewOwner()
	claims(t, s, request(k, a), 1)
	expires := time.Now().Add(50 * time.Minute).Truncate(time.Millisecond)
	if err := client.PExpireAt(ctx, recordName(k), expires).Err(); err != nil {
		t.Fatal(err)
	}
	saves(t, s, k, a, largestSteps)
	saves(t, s, k, a, "00000010:a|1")
	stored(t, client, k, "P|"+a.String()+"|1|0|60000|3600000|0:00000010:a|1", 50*time.Minute)
	if got := client.PExpireTime(ctx, recordName(k)).Val().Milliseconds(); got != expires.UnixMilli() {
		t.Errorf("the record expires at %d, want %d", got, expires.UnixMilli())
	}
	if err := s.Release(ctx, k, a, true); err != nil {
		t.Fatal(err)
	}
	stored(t, client, k, "R|"+a.String()+"|1|1|3600000|0:00000010:a|1", time.Hour)
	claims(t, s, request(k, b), 2)
	if err := s.DeadLetter(ctx, k, b, time.Minute); err != nil {
		t.Fatal(err)
	}
	stored(t, client, k, "X|"+b.String()+"|2|60000:00000010:a|1", time.Minute)
	completes(t, s, k, b, store.Late)
	stored(t, client, k, "D|"+b.String()+"|3600000", time.Hour)
}

func TestStepsAreSavedAndLoadedOnAServerInTrouble(t *testing.T) {
	t.Parallel()
	for mode, open := range map[string]func(testing.TB, redis.UniversalClient) opened{"own": open, "Java": openCompat} {
		for name, trouble := range map[string]func(*redis.Client, *testserver.Proxy) error{
			"the memory is full": func(c *redis.Client, _ *testserver.Proxy) error {
				return c.ConfigSet(t.Context(), "maxmemory", "1").Err()
			},
			"the scripts are flushed": func(c *redis.Client, _ *testserver.Proxy) error {
				return c.ScriptFlush(t.Context()).Err()
			},
			"the reply is lost": func(_ *redis.Client, p *testserver.Proxy) error {
				p.CutReplies(1)
				return nil
			},
		} {
			t.Run(mode+" records, "+name, func(t *testing.T) {
				t.Parallel()
				direct := private(t)
				p := testserver.NewProxy(t, direct.Options().Addr)
				s := open(t, connect(t, p.Addr(), nil))
				k := newKey()
				a := store.NewOwner()
				claims(t, s, request(k, a), 1)
				saves(t, s, k, a, store.NewSteps(1, "first"))
				loads(t, s, k, a, store.NewSteps(1, "first"))
				if err := trouble(direct, p); err != nil {
					t.Fatal(err)
				}
				saves(t, s, k, a, largestSteps)
				if err := trouble(direct, p); err != nil {
					t.Fatal(err)
				}
				loads(t, s, k, a, largestSteps)
			})
		}
	}
}

func TestStepsMoveWithTheirSlot(t *testing.T) {
	t.Parallel()
	c := testserver.Cluster(t, 2, 0)
	s := open(t, connectCluster(t, c.Addrs()[0], nil))
	m := newMover(t, c)
	k := keysBelow(8192, 1)[0]
	a := store.NewOwner()
	claims(t, s, request(k, a), 1)
	saves(t, s, k, a, store.NewSteps(1, ""))
	for i, move := range []func(){
		func() { m.startMigration(0, 1, slotOf(recordName(k))) },
		func() { m.moveKey(0, 1, recordName(k)) }, // The new master has none of the scripts.
		func() { m.end(0, 1, slotOf(recordName(k))) },
	} {
		move()
		loads(t, s, k, a, store.NewSteps(i+1, ""))
		saves(t, s, k, a, store.NewSteps(i+2, ""))
	}
}

func TestStepsWaitForTheOriginalToEndItsClaim(t *testing.T) {
	t.Parallel()
	client := private(t)
	s := openCompat(t, client)
	java := newOriginal(client)
	ctx := within(t, ample)
	shows := func(k store.Key, status store.Status, steps store.Steps) {
		t.Helper()
		if r, err := s.Get(ctx, k); r.Status != status || r.Steps != steps || err != nil {
			t.Errorf("get: got %v with %d bytes of steps, %v, want %v with %d", r.Status, len(r.Steps), err, status, len(steps))
		}
	}
	for _, released := range []bool{false, true} {
		k := newKey()
		a := store.NewOwner()
		b := store.NewOwner()
		claims(t, s, request(k, a), 1)
		saves(t, s, k, a, largestSteps)
		wantMain(t, client, compatName(k), "CONSUMING", time.Minute)
		if !released {
			expireLease(t, client, k)
		} else if err := s.Release(ctx, k, a, true); err != nil {
			t.Fatal(err)
		}
		if got := java.meets(t, compatName(k)); got != runs {
			t.Fatalf("the original %s, want it to run the message", got)
		}
		wantState(t, s, k, store.Busy)
		shows(k, store.StatusRunning, largestSteps)
		_, errLoad := s.Store.LoadSteps(ctx, k, a)
		errSave := s.Store.SaveSteps(ctx, k, a, store.NewSteps(10, ""))
		if !errors.Is(errLoad, store.ErrNotOwner) || !errors.Is(errSave, store.ErrNotOwner) {
			t.Errorf("load and save while the original has the key: got %v and %v, want not owner", errLoad, errSave)
		}

		if err := java.failed(ctx, compatName(k)); err != nil {
			t.Fatal(err)
		}
		claims(t, s, request(k, b), 2)
		loads(t, s, k, b, largestSteps)
		if released {
			if err := s.DeadLetter(ctx, k, b, time.Hour); err != nil {
				t.Fatal(err)
			}
			shows(k, store.StatusDead, largestSteps)
		}

		if err := java.succeeded(ctx, compatName(k)); err != nil {
			t.Fatal(err)
		}
		shows(k, store.StatusDone, "")
		completes(t, s, k, b, store.CompletedByOther)
		if got := client.Get(ctx, companionName(k)).Val(); strings.Contains(got, ":") {
			t.Errorf("the companion of a done key has %d bytes, want no steps", len(got))
		}
	}
}

// Each step adds one command. How many commands of concurrent workers share a round trip depends on timing.
func TestThreeStepsTakeFiveRoundTrips(t *testing.T) {
	client := shared(t)
	s := open(t, client)
	if err := s.Check(within(t, ample)); err != nil { // sends every script
		t.Fatal(err)
	}
	guard, err := dedup.New(s.Store, dedup.Options{CallTimeout: ample})
	if err != nil {
		t.Fatal(err)
	}
	roundTrips := trips(client)
	commands := new(recorder)
	client.AddHook(commands.hook())
	deliver := func(steps int) {
		r := guard.Deliver(t.Context(), dedup.Delivery{Key: newKey()}, func(ctx context.Context) error {
			for i := range steps {
				step := func(context.Context) (string, error) { return strings.Repeat("x", 70), nil }
				if _, err := dedup.Step(ctx, fmt.Sprint("step-", i), step); err != nil {
					return err
				}
			}
			return nil
		})
		if r.Outcome != dedup.Ran || r.Unrecorded {
			t.Errorf("got %+v, want it run and recorded", r)
		}
	}
	for steps, want := range map[int]string{0: "set set", 3: "set evalsha evalsha evalsha set"} {
		deliver(steps)
		wantCommands(t, commands, fmt.Sprint("a message with ", steps, " steps"), want)
		if got := roundTrips.Swap(0); got != int64(steps)+2 {
			t.Errorf("%d steps took %d round trips, want %d", steps, got, steps+2)
		}
	}

	const (
		workers = 16
		each    = 50
	)
	var all sync.WaitGroup
	for range workers {
		all.Go(func() {
			for range each {
				deliver(3)
			}
		})
	}
	all.Wait()
	t.Logf("figure: %.2f round trips for a message with three steps and %d workers",
		float64(roundTrips.Load())/(workers*each), workers)
}

func TestConcurrentSavesShareARoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeServer()
		s, client := ready(t, p, redisstore.Options{})
		roundTrips := trips(client)
		p.freeze(2)
		var all sync.WaitGroup
		for range 50 {
			all.Go(func() {
				if err := s.Store.SaveSteps(t.Context(), newKey(), store.NewOwner(), store.NewSteps(1, "")); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		p.thaw()
		all.Wait()
		if got := roundTrips.Load(); got != 3 {
			t.Errorf("50 saves took %d round trips, want 3", got)
		}
	})
}
