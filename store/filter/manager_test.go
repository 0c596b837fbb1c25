package filter_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/bloom"
)

var _ interface{ Seen(store.Key) bool } = (*filter.Manager)(nil)

// table is an index whose records are all kept for the same time.
type table struct {
	store.Inspector // only Scan is called

	retention time.Duration // 0 means a day

	mu      sync.Mutex // guards what follows
	rows    []row
	queries []store.Query
	err     error
	broken  string        // err is for the page after this one only
	silent  bool          // it never responds
	delay   time.Duration // how long a page takes
}

type row struct {
	key     store.Key
	expires time.Time
}

const day = 24 * time.Hour

func (x *table) complete(first, n int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for i := range n {
		x.rows = append(x.rows, row{key(first + i), time.Now().Add(cmp.Or(x.retention, day))})
	}
}

func (x *table) set(err error, silent bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.err = err
	x.silent = silent
}

func (x *table) asked() []store.Query {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.queries
}

// Scan uses the number of the next row as its cursor.
func (x *table) Scan(ctx context.Context, q store.Query) (page store.Page, err error) {
	time.Sleep(x.delay)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.queries = append(x.queries, q)
	if x.silent {
		x.mu.Unlock()
		<-ctx.Done()
		x.mu.Lock()
		return page, ctx.Err()
	}
	if x.err != nil && (x.broken == "" || x.broken == q.After) {
		return page, x.err
	}
	at, _ := strconv.Atoi(q.After) // "" is the first
	for ; at < len(x.rows) && len(page.Records) < q.Limit; at++ {
		if left := time.Until(x.rows[at].expires); left > 0 {
			page.Records = append(page.Records, store.Record{Key: x.rows[at].key, ExpiresIn: left})
		}
	}
	if at < len(x.rows) {
		page.Next = strconv.Itoa(at)
	}
	return page, nil
}

// kept runs a test beside a keeper, in a bubble.
func kept(t *testing.T, x *table, keys uint64, o filter.ManagerOptions,
	test func(t *testing.T, m *filter.Manager)) (log string) {
	t.Helper()
	var lines bytes.Buffer
	o.Logger = slog.New(slog.NewTextHandler(&lines, nil))
	synctest.Test(t, func(t *testing.T) {
		m, err := filter.NewManager(x, keys, o)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			if err := m.Run(ctx); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		test(t, m)
		cancel()
		running.Wait()
	})
	return lines.String()
}

// unseen counts keys that the keeper does not know.
func unseen(m *filter.Manager, first, n int) (count int) {
	for i := range n {
		if !m.Seen(key(first + i)) {
			count++
		}
	}
	return count
}

func TestAManagerLearnsFromTheIndex(t *testing.T) {
	t.Parallel()
	x := &table{}
	kept(t, x, 50_000, filter.ManagerOptions{}, func(t *testing.T, m *filter.Manager) {
		if n := unseen(m, 0, 100); n != 100 {
			t.Errorf("%d of 100 keys are new, want all", n)
		}
		if n := unseen(m, 0, 100); n != 0 {
			t.Errorf("%d of 100 keys are new the second time, want none", n)
		}
		x.complete(1000, 25_000) // by another process
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := unseen(m, 1000, 25_000); n != 0 {
			t.Errorf("%d keys of another process are unknown a minute later, want none", n)
		}
		if got := m.Stats(); got.Planned != 50_000 || got.Keys < 24_900 || got.Keys > 25_400 || got.Rebuild != 0 ||
			got.Fill < 0.49 || got.Fill > 0.51 || got.Rate > 0.0005 || got.Bytes < 90_000 || got.Bytes > 110_000 {
			t.Errorf("got %+v, want half a filter for 50000 keys", got)
		}
	})
}

func TestALargeIndexIsScannedLessOften(t *testing.T) {
	t.Parallel()
	x := &table{delay: 10 * time.Second}
	kept(t, x, 1000, filter.ManagerOptions{}, func(t *testing.T, _ *filter.Manager) {
		time.Sleep(time.Hour)
		if n := len(x.asked()); n != 4 {
			t.Errorf("got %d scans of 10 s in an hour, want 4", n)
		}
	})
}

func TestAScanReadsForATenthOfTheTime(t *testing.T) {
	t.Parallel()
	x := &table{delay: 10 * time.Millisecond}
	x.complete(0, 25_000)
	kept(t, x, 50_000, filter.ManagerOptions{}, func(t *testing.T, _ *filter.Manager) {
		time.Sleep(time.Second)
		if n := len(x.asked()); n != 10 {
			t.Errorf("got %d pages of 10 ms in a second, want 10", n)
		}
	})
}

func TestManagerStartsWithConfiguredRecords(t *testing.T) {
	t.Parallel()
	for left, want := range map[time.Duration]int{0: 0, day - time.Hour: 1000, store.MaxDuration: 2000} {
		x := &table{}
		kept(t, x, 50_000, filter.ManagerOptions{Every: 5 * time.Minute}, func(t *testing.T, _ *filter.Manager) {
			x.complete(0, 1000)
			time.Sleep(2 * time.Hour)
			x.complete(1000, 1000)
			m, err := filter.NewManager(x, 50_000, filter.ManagerOptions{MinExpiresIn: left})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := m.Run(ctx); err != nil {
				t.Error(err)
			}
			if n := unseen(m, 0, 2000); n != want {
				t.Errorf("Left is %v: %d of 2000 keys are unknown, want %d", left, n, want)
			}
		})
	}
}

func TestFullFilterIsReplacedBySizedOne(t *testing.T) {
	t.Parallel()
	x := &table{}
	log := kept(t, x, 1000, filter.ManagerOptions{}, func(t *testing.T, m *filter.Manager) {
		x.complete(0, 790)
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := m.Stats(); got.Planned != 1000 || got.Bytes > 2200 {
			t.Errorf("got %+v, want no new filter at 79 %%", got)
		}
		x.complete(790, 9210)
		time.Sleep(time.Minute)
		synctest.Wait()
		m.Seen(key(20_000)) // is added to both
		if got := m.Stats(); got.Planned != 1000 || got.Fill < 8 || got.Bytes < 20_000 {
			t.Errorf("got %+v, want a new filter beside the old one", got)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := m.Stats(); got.Planned != 15_000 || got.Fill > 0.8 || got.Rebuild != 0 || got.Rate > bloom.DefaultRate {
			t.Errorf("got %+v, want a filter for 1.5 times the 10000 records", got)
		}
		if n := unseen(m, 0, 10_000) + unseen(m, 20_000, 1); n != 0 {
			t.Errorf("%d keys are unknown to the new filter, want none", n)
		}
	})
	wantLines(t, log, "nearly full", "rebuild=0.1", "new filter is in use")
}

// simulatedHour is the length of an hour in tests that simulate days. Shorter days need fewer scans.
func simulatedHour() time.Duration { return tier.Pick(10*time.Minute, 10*time.Minute, time.Hour) }

// Every day brings as many keys as the day before.
func TestAFilterDoesNotGrowWhileTheIndexDoesNot(t *testing.T) {
	t.Parallel()
	x := &table{retention: 24 * simulatedHour()}
	kept(t, x, 500, filter.ManagerOptions{Every: 5 * time.Minute}, func(t *testing.T, m *filter.Manager) {
		for hour := range 8 * 24 {
			x.complete(hour*50, 50)
			time.Sleep(simulatedHour())
		}
		synctest.Wait()
		if got := m.Stats(); got.Planned < 1700 || got.Planned > 1900 || got.Fill > 0.85 {
			t.Errorf("got %+v after a week with 1200 keys a day, want a filter for 1800", got)
		}
		if n := unseen(m, 0, 1000); n < 990 {
			t.Errorf("got %d of 1000 keys that expired days ago as new, want nearly all", n)
		}
	})
}

func TestFixedSizeFilterIsReplacedAtSameSize(t *testing.T) {
	t.Parallel()
	x := &table{retention: 24 * simulatedHour()}
	log := kept(t, x, 1000, filter.ManagerOptions{MaxBytes: 2200, Every: 5 * time.Minute}, func(t *testing.T, m *filter.Manager) {
		for hour := range 4 * 24 {
			x.complete(hour*40, 40)
			time.Sleep(simulatedHour())
		}
		synctest.Wait()
		if got := m.Stats(); got.Planned != 1000 || got.Fill > 1.25 {
			t.Errorf("got %+v with 960 keys a day, want a filter for 1000 that forgets", got)
		}
	})
	if !strings.Contains(log, "raise MaxBytes") {
		t.Errorf("got the log %s, want it to include the fix", log)
	}
}

func TestAPageThatFailsIsReadAgainLater(t *testing.T) {
	t.Parallel()
	x := &table{}
	x.complete(0, 25_000)
	x.set(errors.New("connection refused"), false)
	log := kept(t, x, 50_000, filter.ManagerOptions{}, func(t *testing.T, m *filter.Manager) {
		time.Sleep(10*time.Minute + time.Second)
		if got := m.Stats(); got.Err == nil || got.Keys != 0 || len(x.asked()) != 11 {
			t.Errorf("got %+v and %d queries in 10 minutes, want an error and 11", got, len(x.asked()))
		}
		x.set(nil, false)
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := m.Stats(); got.Err != nil || unseen(m, 0, 25_000) != 0 {
			t.Errorf("got %+v, want all records of the index", got)
		}
	})
	wantLines(t, log, "cannot be read", "readable again")
}

func TestANewFilterIsFilledFromWhereItFailed(t *testing.T) {
	t.Parallel()
	x := &table{broken: "1000"}
	x.complete(0, 2500)
	log := kept(t, x, 1000, filter.ManagerOptions{}, func(t *testing.T, m *filter.Manager) {
		x.set(errors.New("connection refused"), false)
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := m.Stats(); got.Rebuild != 0.4 || got.Err == nil || got.Planned != 1000 {
			t.Errorf("got %+v, want the first of three pages in the new filter", got)
		}
		x.set(nil, false)
		before := len(x.asked())
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := len(x.asked()) - before; n != 2 || m.Stats().Planned != 3750 || unseen(m, 0, 2500) != 0 {
			t.Errorf("got %+v after %d more pages, want the new filter after 2", m.Stats(), n)
		}
	})
	wantLines(t, log, "nearly full", "rebuild=0.4", "cannot be read", "rebuild=0.8", "in use", "readable again")
}

func TestCancellationStopsQueryImmediately(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, err := filter.NewManager(&table{silent: true}, 1000, filter.ManagerOptions{})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		if err := m.Run(ctx); err != nil || time.Since(start) != time.Second {
			t.Errorf("got %v after %v, want nil after 1s", err, time.Since(start))
		}
	})
}

func TestAManagerRunsOnce(t *testing.T) {
	t.Parallel()
	kept(t, &table{}, 1000, filter.ManagerOptions{}, func(t *testing.T, m *filter.Manager) {
		if err := m.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "already running") {
			t.Errorf("the second Run: got %v, want an error", err)
		}
	})
}

func TestNewManagerReportsAllMistakes(t *testing.T) {
	t.Parallel()
	_, err := filter.NewManager(nil, 0, filter.ManagerOptions{Every: time.Second, MinExpiresIn: -1})
	for _, want := range []string{"index must not be nil", "keys is 0", "Every is 1s", "MinExpiresIn is -1ns"} {
		if !errors.Is(err, store.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to mention %q", err, want)
		}
	}
}

func wantLines(t *testing.T, log string, want ...string) {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(log), "\n")
	for i, line := range lines {
		if len(lines) != len(want) || !strings.Contains(line, want[i]) {
			t.Errorf("got the log\n%swant lines with %q", log, want)
			return
		}
	}
}

func key(i int) store.Key {
	return store.Key{Application: "billing", Topic: "orders", Tag: "paid", ID: strconv.Itoa(i)}
}
