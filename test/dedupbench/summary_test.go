package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/benchkit"
)

// results holds the rows of one load, by consumer and column.
type results map[string]map[string]string

// published returns the rows that contain the text load, from the table of RESULTS.md with this mark. It fails the test
// unless each of the consumers has a rate.
func published(t *testing.T, mark, load string, consumers ...string) results {
	t.Helper()
	text, err := os.ReadFile(resultsPages[0])
	must(t, err)
	_, table, _ := strings.Cut(string(text), "<!-- "+mark+":begin -->\n")
	table, _, _ = strings.Cut(table, "<!--")
	r := parseTable(table).byConsumer(load)
	for _, c := range consumers {
		if r.value(c, rate) == 0 {
			t.Fatalf("the table %s lacks a rate of %s for the load %q", mark, c, load)
		}
	}
	return r
}

// cell returns a dash for a consumer that has not taken part.
func (r results) cell(consumer, title string) bilingual {
	return figure("%s", cmp.Or(r[consumer][title], "–"))
}

func (r results) rate(consumer string) bilingual { return r.cell(consumer, titles[rate]) }

func (r results) value(consumer string, column int) float64 {
	return benchkit.Parse(r[consumer][titles[column]])
}

func formatted(v float64) bilingual { return figure("%s", benchkit.Format(v)) }

// factorOf returns the title of a column of factors.
func factorOf(baseline bilingual) bilingual {
	return bilingual{"× " + baseline[0], "相对" + baseline[1]}
}

const toHand = "× " + handName

// summaryRow is a load on which a summary or the chart compares this library with deduplication by hand. See published
// for mark and load.
type summaryRow struct {
	mark, load string
	ours       string // the consumer that represents this library
	name       bilingual
}

func (l summaryRow) results(t *testing.T) results {
	t.Helper()
	return published(t, l.mark, l.load, handName, l.ours)
}

// These loads are in the chart and the README, too. In each, both consumers have as many messages in flight and in a
// commit.
var (
	defaultLoads = []summaryRow{
		{"far-redis", "| 1 | 20 |", oursName, bilingual{"RocketMQ with Redis", "RocketMQ + Redis"}},
		{"far-mariadb", "| 1 | 20 |", oursName, bilingual{"RocketMQ with MariaDB", "RocketMQ + MariaDB"}},
		{"far-mysql", "", oursName, bilingual{"RocketMQ with MySQL", "RocketMQ + MySQL"}},
		{"far-postgres", "", oursName, bilingual{"RocketMQ with PostgreSQL", "RocketMQ + PostgreSQL"}},
		{"grpc", "", oursName, bilingual{"RocketMQ over gRPC with Redis", "RocketMQ（gRPC）+ Redis"}},
		{"kafka", "| 1 to 9ms |", oursName, bilingual{"Kafka with Redis", "Kafka + Redis"}},
	}
	inboxLoads = []summaryRow{
		{"inbox-mariadb", "1ms away", oursName, bilingual{"MariaDB", "MariaDB"}},
		{"inbox-mysql", "1ms away", oursName, bilingual{"MySQL", "MySQL"}},
		{"inbox-postgres", "pgxpool, store 1ms", oursName, bilingual{"PostgreSQL, pgxpool", "PostgreSQL，pgxpool"}},
		{"inbox-postgres", "INSERT, store", oursName, bilingual{"PostgreSQL, database/sql", "PostgreSQL，database/sql"}},
	}
	peakLoads = []summaryRow{
		{"kafka", "short pipelines", oursName, bilingual{"Kafka, short pipelines", "Kafka，短 pipeline"}},
		{"kafka", "long pipelines", "ours@256", bilingual{
			"Kafka, long pipelines, Parallel 256", "Kafka，长 pipeline，Parallel 256",
		}},
		{"peak-redis", "| 32 | 20 |", oursName, bilingual{"RocketMQ, batches, local Redis", "RocketMQ，批量，本机 Redis"}},
		{"batch-tx", "", batchTxName, bilingual{"RocketMQ, MariaDB, TxBatch", "RocketMQ，MariaDB，TxBatch"}},
		{"peak-redis", "| 1 | 1 |", oursName, bilingual{
			"RocketMQ, one goroutine, local Redis", "RocketMQ，单个 goroutine，本机 Redis",
		}},
	}
)

var (
	unequalLoads = []summaryRow{
		{"kafka", "long pipelines", oursName, bilingual{
			"Kafka, 32 messages in flight against 256 by hand", "Kafka，本库同时处理 32 条，手写 256 条",
		}},
		{"batch-tx", "", oursName, bilingual{
			"MariaDB, 1 message per commit against 32 by hand", "MariaDB，本库每条提交一次，手写每 32 条提交一次",
		}},
	}
	twiceLoads = []summaryRow{
		defaultLoads[0].with(bilingual{", 20 goroutines", "，20 个 goroutine"}),
		{"far-redis", "| 1 | 40 |", oursName, bilingual{"the same, 40 goroutines", "同上，40 个 goroutine"}},
		defaultLoads[1].with(bilingual{", 20 goroutines", "，20 个 goroutine"}),
		{"far-mariadb", "| 1 | 40 |", oursName, bilingual{"the same, 40 goroutines", "同上，40 个 goroutine"}},
		defaultLoads[5].with(bilingual{", 32 goroutines", "，32 个 goroutine"}),
		{"kafka", "twice the workers", oursName, bilingual{"the same, 64 goroutines", "同上，64 个 goroutine"}},
	}
	distantInboxLoads = []summaryRow{
		{"inbox-mariadb", "5ms away", oursName, bilingual{"MariaDB, 5 ms away", "MariaDB，往返 5 ms"}},
		{"inbox-mysql", "5ms away", oursName, bilingual{"MySQL, 5 ms away", "MySQL，往返 5 ms"}},
		{"inbox-postgres", "5ms away", oursName, bilingual{
			"PostgreSQL, pgxpool, 5 ms away", "PostgreSQL，pgxpool，往返 5 ms",
		}},
	}
	orderedLoads = []summaryRow{
		{"orderly", "", oursName, bilingual{"RocketMQ", "RocketMQ"}},
		{"orderly", "", interceptedName, bilingual{"RocketMQ with an interceptor", "RocketMQ，带拦截器"}},
		{"kafka", "in order", oursName, bilingual{"Kafka", "Kafka"}},
		{"kafka", "in order", "sarama", bilingual{"Kafka with the recipe for Sarama", "Kafka，Sarama 接入示例"}},
	}
)

// with returns the row with a longer name.
func (l summaryRow) with(suffix bilingual) summaryRow {
	l.name = bilingual{l.name[0] + suffix[0], l.name[1] + suffix[1]}
	return l
}

var (
	rateLabel  = bilingual{"messages/s", "条/秒"}
	plainLabel = bilingual{"without deduplication", "不去重"}
	handLabel  = bilingual{"by hand", "手写去重"}
	oursLabel  = bilingual{"this library", "本库"}
)

func TestSummaryOfRatesMatchesTables(t *testing.T) {
	for _, table := range []struct {
		mark      string
		loads     []summaryRow
		withPlain bool
	}{
		{"speed", defaultLoads, true},
		{"inbox", slices.Concat(inboxLoads, distantInboxLoads), true},
		{"ordered", orderedLoads, false},
		{"peak", slices.Concat(peakLoads, unequalLoads), false},
		{"goroutines", twiceLoads, false},
	} {
		rows := [][]bilingual{{
			rateLabel, plainLabel, handLabel, oursLabel, factorOf(handLabel),
			{"a crash repeats: by hand / this library", "崩溃后最多重复：手写去重 / 本库"},
		}}
		for _, l := range table.loads {
			r := l.results(t)
			rows = append(rows, []bilingual{
				l.name, r.rate(plainName), r.rate(handName), r.rate(l.ours), r.cell(l.ours, toHand),
				figure("%s / %s", r[handName][repeatsTitle], r[l.ours][repeatsTitle]),
			})
		}
		for i := 0; !table.withPlain && i < len(rows); i++ {
			rows[i] = slices.Delete(rows[i], 1, 2)
		}
		checkTable(t, manualPages, table.mark, rows)
	}
}

const (
	readmeCost = `
Choose this library for how it handles failures, not for speed. Deduplication adds two round trips to each new message.
With 5 ms handlers and an empty store 1 ms away, that costs %.0f to %.0f%% of your throughput.

At the same number of running handlers, this library has %.2f to %.2f times the throughput of hand-written
deduplication. Latency and CPU usage are usually higher. With transactions the ratio is
%.2f to %.2f, and with near-empty handlers, %.2f to %.2f. These [figures](docs/benchmarks.md) all compare like with like.

`
	readmeCostChinese = "\n选择本库，应当是看中它对故障的处理，而不是速度。去重会让每条新消息多两次往返。" +
		"在处理函数耗时 5 ms、存储为空且往返 1 ms 的条件下，吞吐量因此下降 %.0f%% 到 %.0f%%。\n\n" +
		"同时执行的处理函数数量相同时，本库的吞吐量是手写去重的 %.2f 到 %.2f 倍，但延迟和 CPU 开销通常更高。" +
		"使用事务时是 %.2f 到 %.2f 倍；处理函数几乎不耗时的话，是 %.2f 到 %.2f 倍。" +
		"这里引用的[性能测试](docs/zh/benchmarks.md)都是同等条件下的对比。\n\n"
)

func TestSummaryInTheREADMEMatchesTables(t *testing.T) {
	var percentLost []float64
	for _, l := range defaultLoads {
		r := l.results(t)
		percentLost = append(percentLost, 100-100*r.value(l.ours, rate)/r.value(plainName, rate))
	}
	ends := []any{slices.Min(percentLost), slices.Max(percentLost)}
	for _, loads := range [][]summaryRow{defaultLoads, inboxLoads, peakLoads} {
		var factors []float64
		for _, l := range loads {
			factors = append(factors, benchkit.Parse(l.results(t)[l.ours][toHand]))
		}
		ends = append(ends, slices.Min(factors), slices.Max(factors))
	}
	checkBlock(t, readmePages, "cost", bilingual{fmt.Sprintf(readmeCost, ends...), fmt.Sprintf(readmeCostChinese, ends...)})
}

func TestSummaryOfCostsMatchesTables(t *testing.T) {
	// added returns the cost above that of plain. A table without plain gives 0 for that.
	added := func(mark, load string, column int, name bilingual) []bilingual {
		r := published(t, mark, load, handName, oursName)
		hand := r.value(handName, column) - r.value(plainName, column)
		ours := r.value(oursName, column) - r.value(plainName, column)
		return []bilingual{name, formatted(hand), formatted(ours), figure("%s", benchkit.Factor(ours, hand))}
	}
	full := defaultLoads[0]
	checkTable(t, manualPages, "costs", [][]bilingual{
		{{"added per message; lower is better", "每条消息增加的开销，越小越好"}, handLabel, oursLabel, factorOf(handLabel)},
		added("latency", "", p50, bilingual{"µs of median latency at 500 messages/s", "延迟中位数（µs）：每秒 500 条"}),
		added("cpu", "", p50, bilingual{"the same at 5,000 messages/s, local Redis", "同上：每秒 5,000 条，本机 Redis"}),
		added(full.mark, full.load, p50, bilingual{"the same at full load", "同上：满负载"}),
		added("cpu", "", cpuTime, bilingual{
			"µs of the consumer's CPU at 5,000 messages/s, local Redis", "消费者的 CPU（µs）：每秒 5,000 条，本机 Redis",
		}),
		added(full.mark, full.load, cpuTime, bilingual{"the same at full load", "同上：满负载"}),
		added("cpu", "", allocations, bilingual{
			"allocations at 5,000 messages/s, local Redis", "内存分配次数：每秒 5,000 条，本机 Redis",
		}),
		added(full.mark, full.load, allocations, bilingual{"the same at full load", "同上：满负载"}),
	})
}

const fullName = oursName + fullSuffix

func TestSummaryOfFullStoresMatchesTables(t *testing.T) {
	empty := bilingual{"empty store", "空存储"}
	rows := [][]bilingual{{
		rateLabel, {"records", "记录数"}, empty, {"full store", "写满后"}, factorOf(empty),
		{"µs of the server's CPU: empty / full", "服务端 CPU（µs）：空存储 / 写满后"},
	}}
	for _, l := range []summaryRow{
		{"full-redis", "", fullName, bilingual{"Redis", "Redis"}},
		{"full-redis", "", compactName + fullSuffix, bilingual{"Redis, compact when full", "Redis，写满时用紧凑记录"}},
		{"full-mariadb", risingKeys, fullName, bilingual{"MariaDB, increasing keys", "MariaDB，递增键"}},
		{"full-mariadb", randomKeys, fullName, bilingual{"MariaDB, random keys", "MariaDB，随机键"}},
	} {
		r := published(t, l.mark, l.load, oursName, l.ours)
		cpu := func(c string) string { return benchkit.Format(r.value(c, redisCPU) + r.value(c, databaseCPU)) }
		rows = append(rows, []bilingual{
			l.name, r.cell(l.ours, "records"), r.rate(oursName), r.rate(l.ours), r.cell(l.ours, "× "+oursName),
			figure("%s / %s", cpu(oursName), cpu(l.ours)),
		})
	}
	checkTable(t, manualPages, "full", rows)
}

func TestSummaryOfLayersMatchesTables(t *testing.T) {
	without := bilingual{"without it", "不加"}
	row := func(mark, baseline, consumer string, name bilingual) []bilingual {
		r := published(t, mark, "", baseline, consumer)
		return []bilingual{name, r.rate(baseline), r.rate(consumer), r.cell(consumer, "× "+baseline)}
	}
	checkTable(t, manualPages, "layers", [][]bilingual{
		{rateLabel, without, {"with it", "加上后"}, factorOf(without)},
		row("layers", oursName, layeredName, bilingual{
			"a cache in Redis, 90 % duplicates, all of them recent", "Redis 缓存，重复率 90 %，且都在缓存过期前到达",
		}),
		row("filters", "none", "bloom", bilingual{
			"a Bloom filter, 10 % duplicates that are too late for the cache", "布隆过滤器，重复率 10 %，且都在缓存过期后到达",
		}),
		row("filters", "none", "bitmap", bilingual{"the same with a bitmap", "同上，改用位图"}),
		row("filters", "none", "redis", bilingual{"the same with the filter in Redis", "同上，过滤器放在 Redis 里"}),
	})
}

// The text around the table in RESULTS.md explains the model.
func TestSummaryOfMachinesMatchesTables(t *testing.T) {
	const (
		messages     = 10e6    // a second
		newShare     = 0.1     // of the messages
		microsOfCore = 700_000 // in a second
	)
	one := published(t, "one-of-many", "| 90 % |", layeredName)
	table := published(t, "full-mariadb", risingKeys, oursName, fullName)
	fullTableCost := max(0, table.value(fullName, databaseCPU)-table.value(oursName, databaseCPU))
	row := func(name string, micros float64) []bilingual {
		return []bilingual{{name}, formatted(micros), figure("%s", roughly(messages*micros/microsOfCore))}
	}
	terabytes := messages * newShare * 86_400 * table.value(fullName, recordBytes) / 1e12
	checkTable(t, resultsPages, "scale", [][]bilingual{
		{{"model for ten million messages a second"}, {"µs for each message"}, {"needed"}},
		row("cores for the consumers", one.value(layeredName, cpuTime)),
		row("cores for Redis", one.value(layeredName, redisCPU)),
		row("cores for MariaDB", one.value(layeredName, databaseCPU)+newShare*fullTableCost),
		{{"TB of records a day"}, {"–"}, {fmt.Sprintf("%.1f", terabytes)}},
	})
}

// roughly rounds a large number to two significant digits.
func roughly(v float64) string {
	return benchkit.Format(number(fmt.Sprintf("%.1e", v)))
}
