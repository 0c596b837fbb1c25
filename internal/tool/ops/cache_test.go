package ops_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var (
	forget   = ops.Change{Action: ops.Forget, Force: true}
	markDone = ops.Change{Action: ops.MarkDone}
	inRedis  = store.Cache{Retention: time.Minute}
	inMemory = store.Cache{Retention: time.Minute, Memory: "a"}
)

// consumer is the status report of another process.
type consumer struct {
	application string // "" means billing
	group       string // "" means that it saves no settings
	cache       store.Cache
	ended       bool
}

func (s *shop) publish(consumers ...consumer) {
	s.Helper()
	for _, c := range consumers {
		w := status.NewWriter(s.memory(), cmp.Or(c.application, "billing"), store.NewOwner())
		if c.group != "" {
			w.SetSettings(status.Settings{Group: c.group, Application: w.Application()}, time.Hour)
		}
		s.check(w.SendReport(s.Context(), status.ProcessState{Cache: c.cache, Ended: c.ended}))
	}
}

// remoteCache is a store that knows of a cache but cannot reach it.
type remoteCache struct {
	store.Store
	cache store.Cache
}

func (r remoteCache) Unwrap() store.Store  { return r.Store }
func (r remoteCache) Traits() store.Traits { return store.Traits{Cache: r.cache} }

// oneKeyCache is a store with a cache that it can read and clear.
type oneKeyCache struct {
	remoteCache
	done     bool
	hangs    bool
	errEvict error
}

func (c *oneKeyCache) CachedMetadata() store.Monitor { return nil }

func (c *oneKeyCache) Cached(ctx context.Context, _ store.Key) (bool, error) {
	if c.hangs {
		<-ctx.Done()
	}
	return c.done, ctx.Err()
}

func (c *oneKeyCache) Evict(context.Context, store.Key) error {
	if c.errEvict != nil || !c.done {
		return cmp.Or(c.errEvict, store.ErrNoRecord)
	}
	c.done = false
	return nil
}

func (s *shop) useCache(kind store.Cache) *oneKeyCache {
	c := &oneKeyCache{remoteCache: remoteCache{s.records, kind}}
	s.use(c)
	return c
}

// wantChange changes the key "1", and checks the status afterwards and a part of the error; "" means no error.
func (s *shop) wantChange(c ops.Change, status ops.Status, text string) {
	s.Helper()
	err := s.apply(c, []ops.Entry{s.entry()})
	if got := s.entry().Status; got != status || !strings.Contains(fmt.Sprint(err), cmp.Or(text, "<nil>")) {
		s.Errorf("%s: got %s and %v, want %s and %q", c.Action, got, err, status, text)
	}
}

func (s *shop) wantCached(want ops.Cached) {
	s.Helper()
	if got := s.entry().Cached; got != want {
		s.Errorf("the cache says %q, want %q", got, want)
	}
}

// inQuietShop runs a subtest in a shop whose own consumer writes no reports.
func inQuietShop(t *testing.T, name string, test func(*shop)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(newShop(t)) })
	})
}

func TestADoneKeyIsNotReplayedWhileAnotherCacheWouldSkipIt(t *testing.T) {
	const lacksRedis = "Redis cache"
	const needsRestart = "cache done keys in memory"
	// Reports are read in random order, so a single consumer is seldom the last among these.
	stopped := slices.Repeat([]consumer{{cache: store.Cache{Retention: time.Second}, ended: true}}, 50)
	among := func(some ...consumer) []consumer { return append(some, stopped...) }
	stoppedRedis := consumer{cache: inRedis, ended: true}
	for name, c := range map[string]struct {
		consumers []consumer
		age       time.Duration // of their reports
		own       store.Cache
		rejection string
	}{
		"a consumer uses Redis":        {consumers: among(consumer{cache: inRedis}), rejection: lacksRedis},
		"the operator uses Redis too":  {consumers: []consumer{{cache: inRedis}}, own: inRedis},
		"Redis outlasts its consumers": {consumers: among(stoppedRedis), age: 59 * time.Second, rejection: lacksRedis},
		"Redis has expired":            {consumers: among(stoppedRedis), age: time.Minute},
		"a new consumer has no cache":  {consumers: among(stoppedRedis, consumer{})},
		"another application has one":  {consumers: []consumer{{application: "shipping", cache: inRedis}}},
		"a consumer uses its memory":   {consumers: []consumer{{cache: inMemory}}, rejection: needsRestart},
		"that consumer has stopped":    {consumers: []consumer{{cache: inMemory, ended: true}}},
		"the memory is the operator's": {consumers: []consumer{{cache: inMemory}, {}}, own: inMemory},
		"only the operator has one":    {own: inMemory},
	} {
		inQuietShop(t, name, func(s *shop) {
			s.reach(ops.Done)
			s.publish(c.consumers...)
			time.Sleep(c.age)
			s.Admin, _ = ops.New(s.useCache(c.own), ops.Options{Broker: s, ChangeLog: slog.New(slog.DiscardHandler)})
			want := ops.Retrying
			if c.rejection != "" {
				want = ops.Done
			}
			s.wantChange(replay, want, c.rejection)
		})
	}
}

func TestOtherCachesMatterOnlyForDoneKeys(t *testing.T) {
	inShop(t, func(s *shop) {
		s.reach(ops.Dead)
		s.publish(consumer{cache: inRedis}, consumer{cache: inMemory})
		s.wantChange(replay, ops.Retrying, "")
		s.wantChange(forget, ops.Absent, "")
		s.wantCached("")
		s.wantChange(markDone, ops.Done, "")
		s.wantChange(forget, ops.Done, "Redis cache")
	})
}

func TestAForgottenKeyIsCachedUntilItsConsumersRestart(t *testing.T) {
	caches := []store.Cache{inMemory, {Retention: time.Minute, Memory: "b"}}
	for _, last := range caches {
		inShop(t, func(s *shop) {
			s.reach(ops.Done)
			s.publish(consumer{cache: caches[0]}, consumer{cache: caches[1]})
			s.wantChange(forget, ops.Absent, "may still skip")
			time.Sleep(20 * time.Second)
			s.publish(consumer{cache: last})
			s.wantChange(forget, ops.Absent, "may still skip")
			s.reach(ops.Retrying)
			s.wantChange(replay, ops.Retrying, "may still skip")
			s.wantChange(forget, ops.Absent, "may still skip")
			time.Sleep(5 * time.Second)
			s.wantCached(ops.CachedInMemory)
			time.Sleep(20 * time.Second)
			s.publish(consumer{cache: store.Cache{Retention: time.Minute, Memory: "restarted"}})
			s.wantChange(replay, ops.Retrying, "")
		})
	}
}

func TestAKeyThatIsCachedInMemoryCanBeMarkedDone(t *testing.T) {
	inShop(t, func(s *shop) {
		s.saveMetadata(status.MetaMemoryCaches, "*")
		s.wantChange(markDone, ops.Done, "")
		s.wantCached("")
	})
}

func TestUnknownMemoryCachesHoldAKeyForTheirRetention(t *testing.T) {
	for name, prepare := range map[string]func(*shop){
		"no consumer reports": func(s *shop) { s.use(remoteCache{s.records, inMemory}) },
		"their IDs are too long to save": func(s *shop) {
			half := consumer{cache: inMemory}
			half.cache.Memory = strings.Repeat("x", settings.MaxMetadata/2)
			s.publish(half, half)
		},
	} {
		inQuietShop(t, name, func(s *shop) {
			s.reach(ops.Done)
			prepare(s)
			s.wantChange(forget, ops.Absent, "may still skip")
			time.Sleep(inMemory.Retention + 2*time.Second)
			s.wantCached(ops.CachedInMemory)
			time.Sleep(2 * time.Second)
			s.wantCached("")
		})
	}
}

func TestNoMemoryCacheIsAssumedWithoutAReason(t *testing.T) {
	for name, prepare := range map[string]func(*shop){
		"none is configured": func(*shop) {},
		"all consumers have stopped": func(s *shop) {
			s.use(remoteCache{s.records, inMemory})
			s.publish(consumer{ended: true})
		},
	} {
		inQuietShop(t, name, func(s *shop) {
			s.reach(ops.Done)
			prepare(s)
			s.wantChange(forget, ops.Absent, "")
		})
	}
}

func TestAKeyStaysDoneIfItsMemoryCachesCannotBeSaved(t *testing.T) {
	inShop(t, func(s *shop) {
		s.reach(ops.Done)
		s.publish(consumer{cache: inMemory})
		s.use(s.failing("put metadata", errDown))
		s.wantChange(forget, ops.Done, "unchanged: down")
	})
}

func TestAKeyThatIsDoneOnlyInTheCacheCanBeForgotten(t *testing.T) {
	inShop(t, func(s *shop) {
		s.useCache(inRedis).done = true
		s.wantCached(ops.CachedDone)
		s.wantChange(forget, ops.Absent, "")
		s.wantCached("")
		s.wantChange(forget, ops.Absent, store.ErrNoRecord.Error())
	})
}

func TestASilentCacheStopsOnlyTheChangesThatNeedIt(t *testing.T) {
	inShop(t, func(s *shop) {
		c := s.useCache(inRedis)
		c.hangs = true
		c.errEvict = errDown
		start := time.Now()
		s.wantCached(ops.CachedUnreachable)
		if took := time.Since(start); took != 3*time.Second {
			s.Errorf("waited %v for the cache, want 3s", took)
		}
		s.reach(ops.Dead)
		s.wantCached("")
		s.wantChange(replay, ops.Retrying, "")
		s.wantChange(markDone, ops.Done, "")
		s.wantCached("")
		s.wantChange(forget, ops.Done, "the key is unchanged")
		s.wantChange(replay, ops.Done, "the key is unchanged")
	})
}

func TestAFailedEvictionStopsTheWholeChange(t *testing.T) {
	for _, cause := range []error{errDown, fmt.Errorf("call Forget again: %w", errDown)} {
		inShop(t, func(s *shop) {
			s.deliver("1", 1, nil)
			s.deliver("2", 2, nil)
			s.useCache(inRedis).errEvict = &store.Error{Err: cause}
			err := s.apply(forget, s.selected(everything))
			triedSecond := strings.Contains(s.changeLog.String(), key("2").String())
			if !errors.Is(err, errDown) || strings.Contains(err.Error(), "call Forget") || triedSecond {
				s.Errorf("got %v and %q, want the bare cause and only the first key", err, &s.changeLog)
			}
		})
	}
}

// bypassedCache fails every claim that goes through the cache.
type bypassedCache struct{ remoteCache }

func (bypassedCache) Claim(_ context.Context, claims []store.Claim) { claims[0].Err = errDown }

func TestReplayClaimsOnlyInTheDatabase(t *testing.T) {
	inShop(t, func(s *shop) {
		s.reach(ops.Done)
		s.use(bypassedCache{remoteCache{s.records, inRedis}})
		s.wantChange(replay, ops.Retrying, "")
	})
}

func TestAForgetWithoutMemoryCachesNeedsNoMetadata(t *testing.T) {
	inShop(t, func(s *shop) {
		s.reach(ops.Done)
		s.use(s.failing("put metadata", errDown))
		s.wantChange(forget, ops.Absent, "")
	})
}

func TestTheCacheIsFoundInsideAWrapper(t *testing.T) {
	inShop(t, func(s *shop) {
		cache := store.Cache{Retention: time.Minute}
		layers := &oneKeyCache{remoteCache: remoteCache{s.records, cache}, done: true}
		a, err := ops.New(remoteCache{layers, cache}, ops.Options{})
		if err != nil {
			s.Fatal(err)
		}
		if e, err := a.Get(s.Context(), key("1")); err != nil || e.Cached != ops.CachedDone {
			s.Errorf("got %q, %v, want %q", e.Cached, err, ops.CachedDone)
		}
	})
}
