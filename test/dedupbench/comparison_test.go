package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// shortLease is the lease, and the TTL of SETNX, in the failure cases.
const shortLease = 3 * time.Second

// trial is one order that two consumers get. The first one reaches the servers through proxies.
type trial struct {
	t       *testing.T
	a       approach
	s       workload
	servers servers
	proxies []*testserver.Proxy
	second  listener.Callback
}

// failure is what goes wrong in a trial: in the first consumer's handler when its work is done, or after its delivery.
type failure struct {
	name          bilingual
	during, after func(*trial) error
}

var failures = []failure{
	{name: bilingual{"a duplicate arrives afterward", "处理完成后收到重复消息"}},
	{name: bilingual{"a duplicate arrives while the handler runs", "处理期间收到重复消息"}, during: (*trial).duplicate},
	{name: bilingual{"the same, and the handler outlives the TTL or lease", "同上，且处理耗时超过 TTL 或租约"}, during: (*trial).outlive},
	{name: bilingual{"the store is down for that long when the handler finishes", "处理完时存储故障，时长超过 TTL 或租约"}, during: (*trial).outage},
	{name: bilingual{"the consumer dies at the end of the handler", "业务刚做完，消费者就崩溃"}, during: (*trial).crash},
	{name: bilingual{"a duplicate arrives after the record has expired or is lost", "去重记录过期或丢失后收到重复消息"}, after: (*trial).forget},
}

func (r *trial) duplicate() error {
	deliverOnce(r.t.Context(), r.second, "A1")
	return nil
}

func (r *trial) outlive() error {
	time.Sleep(shortLease * 5 / 4)
	return r.duplicate()
}

func (r *trial) refuse(on bool) {
	for _, p := range r.proxies {
		p.Refuse(on)
	}
}

func (r *trial) outage() error {
	r.refuse(true)
	over := make(chan struct{})
	r.t.Cleanup(func() { <-over })
	time.AfterFunc(shortLease*5/4, func() {
		r.refuse(false)
		close(over)
	})
	return nil
}

// crash ends the first consumer's connections for good, and keeps its handler from returning until the second
// consumer has acknowledged the order. For the servers, that is the same as a killed process.
func (r *trial) crash() error {
	r.refuse(true)
	deliverUntilAcknowledged(r.t, r.second, "A1")
	return errors.New("crashed")
}

// forget removes the deduplication records, and leaves the table of orders alone.
func (r *trial) forget() error {
	servers{redis: r.servers.redis}.removeRecords(r.s)
	if r.a.store == inRedis || r.a.indexed {
		return nil // There is no table of records.
	}
	_, err := r.servers.mysql.Exec("DELETE FROM " + r.s.Table)
	return err
}

// run returns how often the handler was called, and how many rows the order has in the end.
func (f failure) run(t *testing.T, a approach) bilingual {
	s, v := a.prepare(t)
	toRedis := testserver.NewProxy(t, s.Redis)
	toMySQL := testserver.NewProxy(t, s.MySQL)
	r := &trial{t: t, a: a, s: s, servers: v, proxies: []*testserver.Proxy{toRedis, toMySQL}}
	var calls atomic.Int64
	r.second = a.protect(a.connect(t, s, shortLease), func(context.Context, *primitive.MessageExt) error {
		calls.Add(1)
		return nil
	})
	s.Redis = toRedis.Addr()
	s.MySQL = toMySQL.Addr()
	first := a.protect(a.connect(t, s, shortLease), func(context.Context, *primitive.MessageExt) error {
		if calls.Add(1) > 1 || f.during == nil {
			return nil
		}
		return f.during(r)
	})
	deliverOnce(t.Context(), first, "A1")
	if calls.Load() == 0 {
		t.Fatal("the first consumer did not run the order")
	}
	if f.after != nil {
		must(t, f.after(r))
	}
	deliverUntilAcknowledged(t, r.second, "A1")
	var rows int
	must(t, v.mysql.QueryRow("SELECT COUNT(*) FROM "+s.ordersTable()).Scan(&rows))
	if calls.Load() == 1 && rows == 1 {
		return figure("1 / 1")
	}
	return figure("**%d / %d**", calls.Load(), rows)
}

func TestComparisonOfFailures(t *testing.T) {
	testserver.Shared(t, "DEDUP_TEST_REDIS")
	testserver.Shared(t, "DEDUP_TEST_MARIADB")
	approaches := []approach{byHand, uniqueIndex, oursRedis, oursInTx}
	rows := [][]bilingual{{{"calls / rows", "调用次数 / 行数"}}}
	for _, a := range approaches {
		rows[0] = append(rows[0], a.name)
	}
	// The trials mostly wait, so they all run concurrently. t.Parallel would allow only one per processor.
	var wg sync.WaitGroup
	for _, f := range failures {
		row := append([]bilingual{f.name}, make([]bilingual, len(approaches))...)
		rows = append(rows, row)
		for i, a := range approaches {
			wg.Go(func() {
				t.Run(f.name[0]+"/"+a.name[0], func(t *testing.T) { row[i+1] = f.run(t, a) })
			})
		}
	}
	wg.Wait()
	checkTable(t, manualPages, "failures", rows)
}

var allApproaches = []approach{byHand, javaRedis, javaMySQL, uniqueIndex, oursRedis, oursMySQL, oursInTx}

func succeed(context.Context, *primitive.MessageExt) error { return nil }

// deliverOrders delivers the orders with the numbers from first up to, but not including, end.
func deliverOrders(t *testing.T, cb listener.Callback, first, end int) {
	t.Helper()
	for n := first; n < end; n++ {
		deliverUntilAcknowledged(t, cb, fmt.Sprintf("%020d", n))
	}
}

func TestComparisonOfRoundTrips(t *testing.T) {
	const count = 20 // enough to round away the opening of connections
	private := testserver.Redis(t)
	rows := [][]bilingual{{{"round trips"}, {"new order"}, {"duplicate"}}}
	for _, a := range allApproaches {
		s, _ := a.prepare(t)
		s.Redis = private.Addr()
		c := a.connect(t, s, time.Minute)
		cb := a.protect(c, succeed)
		deliverOrders(t, cb, 0, count) // warm-up
		row := []bilingual{a.name}
		for range 2 {
			c.trips.count.Store(0)
			deliverOrders(t, cb, count, 2*count)
			row = append(row, figure("%.0f", float64(c.trips.count.Load())/count))
		}
		rows = append(rows, row)
	}
	checkTable(t, resultsPages, "trips", rows)
}

func TestComparisonOfStorage(t *testing.T) {
	if !*update {
		t.Skip("the sizes depend on the versions of the servers, so they are only measured with -update")
	}
	const count = 5000
	private := redis.NewClient(&redis.Options{Addr: testserver.Redis(t).Addr()})
	defer private.Close()
	rows := [][]bilingual{{{"storage"}, {"bytes per order"}}}
	for _, a := range allApproaches {
		s, v := a.prepare(t)
		s.Redis = private.Options().Addr
		s.Prefix = "dedup:"
		c := a.connect(t, s, time.Minute)
		if !a.transact {
			c.rows = orders{} // The rows of the orders are not measured.
		}
		deliverOrders(t, a.protect(c, succeed), 0, count)
		var size float64
		switch {
		case a.store == inRedis:
			size = flushedBytes(t, private)
		case a.indexed:
			size = pageBytes(t, v, s.ordersTable(), "id")
		default:
			size = pageBytes(t, v, s.Table, "%")
		}
		if size < 20*count {
			t.Fatalf("%s: got %.0f bytes, which is less than the order numbers take", a.name[0], size)
		}
		rows = append(rows, []bilingual{a.name, figure("%.0f0", size/count/10)})
	}
	checkTable(t, resultsPages, "storage", rows)
}

// flushedBytes empties a private Redis and returns the memory that this has freed.
func flushedBytes(t *testing.T, private *redis.Client) float64 {
	t.Helper()
	used := func() float64 {
		n, err := strconv.ParseFloat(private.InfoMap(t.Context(), "memory").Item("Memory", "used_memory"), 64)
		must(t, err)
		return n
	}
	used() // The first INFO allocates memory of its own.
	before := used()
	must(t, private.FlushAll(t.Context()).Err())
	return before - used()
}

// pageBytes returns the size of the pages of those indexes of a table whose names match a LIKE pattern. It counts them
// in the buffer pool, which holds all of a small new table. The table's statistics would include reserved space.
func pageBytes(t *testing.T, v servers, table, indexes string) (size float64) {
	t.Helper()
	must(t, v.mysql.QueryRow("SELECT COUNT(*) * @@innodb_page_size FROM information_schema.innodb_buffer_page "+
		"WHERE table_name LIKE ? AND index_name LIKE ?", "%`"+table+"`", indexes).Scan(&size))
	return size
}
