package main

import (
	"cmp"
	"os"
	"strings"
	"testing"
)

// results holds the rows of one load in RESULTS.md, by consumer and column.
type results map[string]map[string]string

// published returns the rows that contain the text load, from the table with this mark.
func published(t *testing.T, mark, load string) results {
	t.Helper()
	text, err := os.ReadFile(resultsPages[0])
	must(t, err)
	_, rest, _ := strings.Cut(string(text), "<!-- "+mark+":begin -->\n")
	rest, _, _ = strings.Cut(rest, "<!--")
	table := ""
	for line := range strings.Lines(rest) {
		if table == "" || strings.Contains(line, load) {
			table += line
		}
	}
	return tableRows(table, "consumer")
}

// cell returns a dash for a consumer that has not taken part.
func (r results) cell(consumer, title string) bilingual {
	return figure("%s", cmp.Or(r[consumer][title], "–"))
}

// value returns the first number of a cell, which is the median if a range follows.
func (r results) value(consumer, title string) float64 {
	first, _, _ := strings.Cut(r[consumer][title], " ")
	return number(strings.ReplaceAll(first, ",", ""))
}

const toHand = "× " + handName

// summaryRow is a load of a summary or of the chart. See published for mark and load.
type summaryRow struct {
	mark, load string
	ours       string // the consumer that stands for this library
	name       bilingual
}

func (l summaryRow) results(t *testing.T) results {
	t.Helper()
	r := published(t, l.mark, l.load)
	if r.value(handName, titles[rate]) == 0 || r.value(l.ours, titles[rate]) == 0 {
		t.Fatalf("the table %s lacks rates of hand and %s for the load %q", l.mark, l.ours, l.load)
	}
	return r
}

// These loads are in the chart, too.
var (
	defaultLoads = []summaryRow{
		{"far-redis", "", oursName, bilingual{"RocketMQ with Redis", "RocketMQ + Redis"}},
		{"far-mariadb", "", oursName, bilingual{"RocketMQ with MariaDB", "RocketMQ + MariaDB"}},
		{"far-postgres", "", oursName, bilingual{"RocketMQ with PostgreSQL", "RocketMQ + PostgreSQL"}},
		{"grpc", "", oursName, bilingual{"RocketMQ over gRPC with Redis", "RocketMQ（gRPC）+ Redis"}},
		{"kafka", "| 1 to 9ms", oursName, bilingual{"Kafka with Redis", "Kafka + Redis"}},
	}
	inboxLoads = []summaryRow{
		{"inbox-mariadb", "", oursName, bilingual{"MariaDB", "MariaDB"}},
		{"inbox-mysql", "", oursName, bilingual{"MySQL", "MySQL"}},
		{"inbox-postgres", "| INSERT, pgxpool, store", oursName, bilingual{"PostgreSQL, pgxpool", "PostgreSQL，pgxpool"}},
		{"inbox-postgres", "| INSERT, store", oursName, bilingual{"PostgreSQL, database/sql", "PostgreSQL，database/sql"}},
	}
	peakLoads = []summaryRow{
		{"kafka", "| no-op", oursName, bilingual{"Kafka with Redis, defaults", "Kafka + Redis，默认配置"}},
		{"kafka", "| no-op", "ours@256", bilingual{"Kafka with Redis, Parallel 256", "Kafka + Redis，Parallel 256"}},
		{"peak-redis", "| 32 | 64 |", oursName, bilingual{"RocketMQ with local Redis, batches", "RocketMQ + 本机 Redis，批量"}},
		{"batch-tx", "", batchTxName, bilingual{"RocketMQ with MariaDB, TxBatch", "RocketMQ + MariaDB，TxBatch"}},
	}
)

var (
	orderedLoads = []summaryRow{
		{"orderly", "", oursName, bilingual{"RocketMQ", "RocketMQ"}},
		{"orderly", "", interceptedName, bilingual{"RocketMQ with an interceptor", "RocketMQ，带拦截器"}},
		{"kafka", "in order, store", oursName, bilingual{"Kafka listener", "Kafka 监听器"}},
		{"kafka", "in order, store", "sarama", bilingual{"Sarama recipe", "Sarama 接入示例"}},
		{"kafka", "in order |", "sarama", bilingual{"Sarama recipe, local Redis", "Sarama 接入示例，本机 Redis"}},
	}
	localLoads = []summaryRow{
		{"peak-redis", "| 1 | 1 |", oursName, bilingual{"Redis, one message at a time", "Redis，无并发"}},
		{"peak-redis", "| 1 | 64 |", oursName, bilingual{"Redis, 64 goroutines", "Redis，64 并发"}},
		{"peak-mariadb", "", oursName, bilingual{"MariaDB, 64 goroutines", "MariaDB，64 并发"}},
		{"inbox-postgres", "| INSERT, pgxpool |", oursName, bilingual{"inbox on PostgreSQL, pgxpool", "PostgreSQL 上的 inbox，pgxpool"}},
	}
)

var (
	plainLabel = bilingual{"without deduplication", "不去重"}
	handLabel  = bilingual{"by hand", "手写去重"}
	oursLabel  = bilingual{"this library", "本库"}
	ratioLabel = bilingual{"× by hand", "相对手写"}
)

// checkSummary checks a table that is computed from those of RESULTS.md. It leaves out the columns that have only dashes.
func checkSummary(t *testing.T, pages []string, mark string, rows [][]bilingual) {
	t.Helper()
	kept := make([][]bilingual, len(rows))
	for column := range rows[0] {
		used := false
		for _, row := range rows[1:] {
			used = used || row[column][0] != "–"
		}
		for i := 0; used && i < len(rows); i++ {
			kept[i] = append(kept[i], rows[i][column])
		}
	}
	checkTable(t, pages, mark, kept)
}

func TestSummaryOfRatesIsThatOfTheTables(t *testing.T) {
	for mark, loads := range map[string][]summaryRow{
		"speed": defaultLoads, "inbox": inboxLoads, "ordered": orderedLoads, "peak": peakLoads, "local": localLoads,
	} {
		rows := [][]bilingual{{
			{"messages/s", "条/秒"}, plainLabel, handLabel, oursLabel, ratioLabel,
			{"most handlers at once", "处理函数的最大并发数"}, {"our DSN parameters", "本库的 DSN 参数"},
		}}
		for _, l := range loads {
			r := l.results(t)
			running := figure("–")
			if mark == "speed" { // Short handlers seldom overlap.
				running = figure("%s / %s / %s", r[plainName]["handlers"], r[handName]["handlers"], r[l.ours]["handlers"])
			}
			dsn := r.cell(l.ours, dsnTitle)
			dsn[1] = strings.Replace(dsn[1], "those of mysqlstore.Open", "mysqlstore.Open 的默认值", 1)
			rows = append(rows, []bilingual{
				l.name, r.cell(plainName, titles[rate]), r.cell(handName, titles[rate]), r.cell(l.ours, titles[rate]),
				r.cell(l.ours, toHand), running, dsn,
			})
		}
		pages := resultsPages
		if mark == "speed" {
			pages = manualPages
		}
		checkSummary(t, pages, mark, rows)
	}
}

// The manual lists each of these loads on which this library is slower than by hand.
func TestSummaryOfSlowerLoadsIsThatOfTheTables(t *testing.T) {
	rows := [][]bilingual{{{"messages/s", "条/秒"}, handLabel, oursLabel, ratioLabel}}
	for _, group := range []struct {
		prefix bilingual
		loads  []summaryRow
	}{
		{bilingual{"default settings: ", "默认配置："}, defaultLoads},
		{bilingual{"inbox: ", "inbox："}, inboxLoads},
		{bilingual{"in order: ", "顺序消费："}, orderedLoads},
		{bilingual{"peak: ", "峰值："}, peakLoads},
		{bilingual{"peak: ", "峰值："}, []summaryRow{
			{"batch-tx", "", oursName, bilingual{"RocketMQ with MariaDB, batches without TxBatch", "RocketMQ + MariaDB，批量但不用 TxBatch"}},
		}},
		{bilingual{"local store: ", "本机存储："}, localLoads},
	} {
		for _, l := range group.loads {
			r := l.results(t)
			if r.value(l.ours, toHand) >= 1 {
				continue
			}
			name := bilingual{group.prefix[0] + l.name[0], group.prefix[1] + l.name[1]}
			rows = append(rows, []bilingual{
				name, r.cell(handName, titles[rate]), r.cell(l.ours, titles[rate]), r.cell(l.ours, toHand),
			})
		}
	}
	checkSummary(t, manualPages, "slower", rows)
}

func TestSummaryOfGoroutinesIsThatOfTheTables(t *testing.T) {
	r := published(t, "goroutines", "")
	rows := [][]bilingual{{
		{"consumer", "消费者"}, {"goroutines", "goroutine 数"}, {"messages/s", "条/秒"},
		{"× without deduplication", "相对不去重"}, {"most handlers at once", "处理函数的最大并发数"},
	}}
	label := plainLabel
	for _, c := range []string{plainName, oursName, "ours@30", "ours@40", "ours@50"} {
		rows = append(rows, []bilingual{
			label, r.cell(c, "callbacks"), r.cell(c, titles[rate]), r.cell(c, "× "+plainName), r.cell(c, titles[handlers]),
		})
		label = oursLabel
	}
	checkSummary(t, manualPages, "goroutines", rows)
}

func TestSummaryOfCostsIsThatOfTheTables(t *testing.T) {
	// added returns the cost above that of plain. A table without plain gives 0 for that.
	added := func(r results, column int, name bilingual) []bilingual {
		hand := r.value(handName, titles[column]) - r.value(plainName, titles[column])
		ours := r.value(oursName, titles[column]) - r.value(plainName, titles[column])
		return []bilingual{name, figure("%s", formatNumber(hand)), figure("%s", formatNumber(ours)), figure("%.2f", ours/hand)}
	}
	turns := published(t, "cpu", "")
	cpu := added(turns, cpuTime, bilingual{"µs of the consumer's CPU at 5,000 messages/s, local Redis", "消费者的 CPU（µs）：每秒 5,000 条，本机 Redis"})
	cpu[3] = turns.cell(oursName, addedCPUTitle)
	checkSummary(t, manualPages, "costs", [][]bilingual{
		{{"added to each message; less is better", "每条消息增加的开销，越小越好"}, handLabel, oursLabel, ratioLabel},
		added(published(t, "latency", ""), p50,
			bilingual{"µs of median latency at 500 messages/s, Redis 1 ms away", "延迟中位数（µs）：每秒 500 条，Redis 往返 1 ms"}),
		cpu,
		added(turns, allocations, bilingual{"allocations under that load", "同一负载下的内存分配次数"}),
		added(published(t, "grpc", ""), cpuTime, bilingual{
			"µs of the consumer's CPU over gRPC, above that of the SDK alone", "gRPC 消费者的 CPU（µs）：与只用 SDK、不去重相比",
		}),
	})
}
