package consumer_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// monitored is a store that counts the calls of store.Monitor, and whose metadata can be emptied.
type monitored struct {
	store.Store
	metadata     atomic.Pointer[memstore.Store]
	noHeartbeats bool        // as in SQLite
	hangs        atomic.Bool // writes of metadata fail when their context ends

	calls, entries atomic.Int64
}

func newMonitored() *monitored {
	s := &monitored{Store: must(memstore.New(memstore.Options{}))}
	s.empty()
	return s
}

func (s *monitored) empty() { s.metadata.Store(must(memstore.New(memstore.Options{}))) }

func (s *monitored) PutMetadata(ctx context.Context, entries []store.Metadata) error {
	s.calls.Add(1)
	s.entries.Add(int64(len(entries)))
	if s.hangs.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.metadata.Load().PutMetadata(ctx, entries)
}

func (s *monitored) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	s.calls.Add(1)
	return s.metadata.Load().GetMetadata(ctx, groups)
}

func (s *monitored) Heartbeat(ctx context.Context, h store.Heartbeat) ([]store.HeartbeatReply, error) {
	s.calls.Add(1)
	if s.noHeartbeats {
		return nil, nil
	}
	return s.metadata.Load().Heartbeat(ctx, h)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// whileRunning runs a consumer of the topic "orders" in a bubble, and calls consume instead of receiving messages.
func whileRunning(t *testing.T, s store.Store, ordered bool, consume func(*testing.T, *consumer.Consumer[message])) {
	synctest.Test(t, func(t *testing.T) {
		b := broker
		b.Ordered = ordered
		o := consumer.Options{Group: "billing", Key: key.Keys(), Logger: slog.New(slog.DiscardHandler)}
		c := must(consumer.New(b, s, o))
		c.SelectAll([]string{"orders"})
		if err := c.Lifecycle.Run(t.Context(), nil, func() error { consume(t, c); return nil }); err != nil {
			t.Fatal(err)
		}
	})
}

func TestAnIdleConsumerSendsTheStoreLittle(t *testing.T) {
	t.Parallel()
	const maxEntries = 1267
	const readsOfPauses = int64(time.Hour/status.PauseInterval) + 1
	for ordered, maxCalls := range map[bool]int64{false: 5470 + readsOfPauses, true: 9073 + readsOfPauses} {
		s := newMonitored()
		whileRunning(t, s, ordered, func(t *testing.T, _ *consumer.Consumer[message]) {
			time.Sleep(time.Hour + 3*time.Second/2)
			calls := s.calls.Load()
			entries := s.entries.Load()
			t.Logf("figure: ordered %t: %d calls and %d entries in an hour", ordered, calls, entries)
			if calls > maxCalls || entries > maxEntries {
				t.Errorf("ordered %t: got %d calls and %d entries, want at most %d and %d", ordered, calls, entries, maxCalls, maxEntries)
			}
		})
	}
}

// savedTopics returns the number of topics in the saved settings of the one running process, or -1.
func savedTopics(t *testing.T, s store.Store) int {
	groups := must(status.ReadGroups(t.Context(), s, status.GroupName{}, ""))
	if len(groups) != 1 || len(groups[0].Versions) != 1 || len(groups[0].Versions[0].Processes) != 1 {
		return -1
	}
	return len(groups[0].Versions[0].Topics)
}

func TestSettingsAreSavedBeforeTheFirstMessageAndWhenTheyChange(t *testing.T) {
	t.Parallel()
	s := newMonitored()
	whileRunning(t, s, false, func(t *testing.T, c *consumer.Consumer[message]) {
		if got := savedTopics(t, s); got != 1 {
			t.Errorf("got %d topics at the start, want 1", got)
		}
		synctest.Wait()
		c.SelectAll([]string{"orders", "refunds"})
		time.Sleep(11 * time.Second)
		if got := savedTopics(t, s); got != 2 {
			t.Errorf("got %d topics after a subscription, want 2", got)
		}
		time.Sleep(time.Hour)
		saved := must(s.GetMetadata(t.Context(), []string{`settings of "" "billing"`}))
		if age := min(saved[0].Age, saved[1].Age); age > time.Minute {
			t.Errorf("got settings that are %v old, want them saved again each hour", age)
		}
	})
}

func TestAStoreThatHangsHardlyDelaysAStart(t *testing.T) {
	t.Parallel()
	s := newMonitored()
	s.hangs.Store(true)
	whileRunning(t, s, false, func(t *testing.T, _ *consumer.Consumer[message]) {
		if waited := time.Since(time.Now().Truncate(24 * time.Hour)); waited > time.Second/2 { // A bubble starts at midnight.
			t.Errorf("got a wait of %v, want half a second", waited)
		}
		s.hangs.Store(false)
		time.Sleep(5 * time.Second)
		if got := savedTopics(t, s); got != 1 {
			t.Errorf("got %d topics, want the settings to be saved later", got)
		}
	})
}

func TestAnEmptiedStoreGetsTheSettingsAgainAndANewHistory(t *testing.T) {
	t.Parallel()
	for noHeartbeats, within := range map[bool]time.Duration{false: 2 * time.Second, true: 17 * time.Second} {
		for _, afterOutage := range []bool{false, true} {
			s := newMonitored()
			s.noHeartbeats = noHeartbeats
			whileRunning(t, s, false, func(t *testing.T, _ *consumer.Consumer[message]) {
				time.Sleep(time.Minute + time.Second/2)
				healing := within
				if afterOutage { // Writes with the old history have failed, and must not be repeated.
					s.hangs.Store(true)
					time.Sleep(time.Minute)
					healing += 20 * time.Second // A call in flight hangs until its timeout.
				}
				emptied := time.Now()
				s.empty()
				s.hangs.Store(false)
				time.Sleep(healing)
				if got := savedTopics(t, s); got != 1 {
					t.Errorf("no heartbeats %t, after an outage %t: got %d topics, want 1", noHeartbeats, afterOutage, got)
				}
				time.Sleep(15 * time.Second)
				periods := must(status.ReadHistory(t.Context(), s, "billing", "orders")).Periods
				since := must(status.ReadCoverage(t.Context(), s, "billing")).Since
				if len(periods) != 1 || periods[0].From.Before(emptied) || (!since.IsZero() && since.Before(emptied)) {
					t.Errorf("got %+v and coverage since %v, want both to start after %v", periods, since, emptied)
				}
			})
		}
	}
}

func TestLoggedCommandsIncludeAllRequiredArguments(t *testing.T) {
	t.Parallel()
	cache := store.Cache{Retention: time.Hour}
	for name, c := range map[string]struct {
		traits    store.Traits
		namespace string
		flags     string // "" if no command can work
	}{
		"Redis":           {store.Traits{Layout: store.Layout{Database: "redis", Prefix: "dedup:"}}, "", "--group 'the shop'"},
		"Redis with Java": {store.Traits{Layout: store.Layout{Database: "redis"}, SharesWithJava: true}, "", "--group 'the shop'"},
		"a prefix and a namespace": {
			store.Traits{Layout: store.Layout{Database: "redis", Prefix: "eu:"}}, "n", "--group 'the shop' --namespace n --prefix eu:",
		},
		"a table": {store.Traits{Layout: store.Layout{Database: "postgres", Table: "s.t"}}, "", "--group 'the shop' --table s.t"},
		"Java's table": {
			store.Traits{Layout: store.Layout{Database: "mysql", Table: "t_rocketmq_dedup"}, SharesWithJava: true}, "", "--group 'the shop'",
		},
		"a cache": {
			store.Traits{Layout: store.Layout{Database: "mysql", Table: "dedup_record", Prefix: "eu:"}, Cache: cache}, "", "--group 'the shop'",
		},
		"shards":         {store.Traits{Layout: store.Layout{Database: "mysql", Shards: 2}}, "", "--group 'the shop'"},
		"memory":         {store.Traits{Layout: store.Layout{Database: "memory"}}, "", ""},
		"a user's store": {store.Traits{}, "", ""},
	} {
		var log strings.Builder
		s := layeredWithTraits{withTraits{must(memstore.New(memstore.Options{})), c.traits}}
		o := consumer.Options{Group: "the shop", Namespace: c.namespace, Key: key.Keys(), Logger: slog.New(slog.NewTextHandler(&log, nil))}
		f := &fixture{Consumer: must(consumer.New(broker, s, o))}
		f.Handlers.Set("orders", &consumer.Handler[message]{One: func(context.Context, message) error {
			return dedup.Permanent(errors.New("boom"))
		}})
		f.LogStart(nil)
		batch := f.NewBatch([]message{{id: "m1", topic: "orders", keys: "A1"}})
		it := batch.Items[0]
		f.Process(t.Context(), batch.Items, 1)
		f.Guard.MarkDead(t.Context(), f.Rules.DeadDelivery(it), it.Result)
		it.Report(true)
		if c.flags == "" {
			if strings.Contains(log.String(), "dedupctl") {
				t.Errorf("%s: got %s, want no command", name, &log)
			}
			continue
		}
		for _, want := range []string{"doctor " + c.flags, "get " + c.flags + " " + it.Delivery.Key.String()} {
			if !strings.Contains(log.String(), "dedupctl "+want+`"`) {
				t.Errorf("%s: got %s, want dedupctl %s", name, &log, want)
			}
		}
	}
}

// layeredWithTraits may claim to have a cache, because it is a wrapper.
type layeredWithTraits struct{ withTraits }

func (s layeredWithTraits) Unwrap() store.Store { return s.Store }
