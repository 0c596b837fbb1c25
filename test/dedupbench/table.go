package main

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
)

// measurements holds the table columns of one run. A value of 0 means "not measured".
type measurements [len(titles)]float64

const (
	rate = iota
	lowToHigh
	toBaseline
	cpuTime
	p50
	p99
	trips
	allocations
	handlers
	redisCPU
	databaseCPU

	// "dedupbench consume" does not measure the rest.
	recordBytes
	pages
	removed
	logBytes
	lockWaits
	deadlocks
)

var titles = [...]string{
	"messages/s", "low–high", "× first", "CPU µs", "added p50 µs", "p99 µs", "trips", "allocations", "handlers",
	"Redis µs", "MySQL µs", "bytes", "pages", "removed", "binary log", "lock waits", "deadlocks",
}

// These columns are only in some tables of "dedupbench consume".
const (
	dsnTitle      = "DSN parameters"
	addedCPUTitle = "CPU above plain, × hand"
)

// columnTitles returns titles with the terms of the chosen store.
func (s *settings) columnTitles() []string {
	head := titles
	if s.Store == inPostgres {
		head[databaseCPU] = "PostgreSQL µs"
		head[logBytes] = "WAL"
	}
	return head[:]
}

// table prints medians as Markdown that is readable in a terminal, too.
func (s *settings) table(out io.Writer) {
	var rows [][]string
	row := func(cells []string) {
		cells = cells[:5+recordBytes]
		for n := databaseCPU; n >= redisCPU; n-- { // omit the CPU column of an unused server
			if !slices.ContainsFunc(s.Candidates, func(c *candidate) bool { return slices.Max(append(c.column(n), 0)) > 0 }) {
				cells = slices.Delete(cells, 5+n, 6+n)
			}
		}
		rows = append(rows, cells)
	}
	baseline := s.Candidates[0].Name
	head := s.columnTitles()
	head[toBaseline] = "× " + baseline
	row(append([]string{"batch", "callbacks", "duplicates", "handler", "consumer"}, head...))
	for _, c := range s.Candidates {
		load := []string{
			strconv.Itoa(s.Batch), strconv.Itoa(c.workload(s.workload).Callbacks),
			strconv.Itoa(s.DuplicatePercent) + " %", s.describeLoad(), c.Name,
		}
		row(append(load, c.row(s.columnOf(baseline, rate))...))
	}
	addColumn := func(title string, cell func(*candidate) string) {
		rows[0] = append(rows[0], title)
		for i, c := range s.Candidates {
			rows[i+1] = append(rows[i+1], cell(c))
		}
	}
	if s.Store == inMySQL || s.Store == inPostgres {
		addColumn(dsnTitle, func(c *candidate) string { return c.workload(s.workload).describeDSN() })
	}
	if s.Turns.Length > 0 && s.has(plainName) && s.has(handName) {
		addColumn(addedCPUTitle, s.addedCPU)
	}
	printTable(out, rows)
	length := formatNumber(float64(s.Messages)) + " messages"
	if s.Time > 0 {
		length = "at least " + s.Time.String()
	}
	if s.Turns.Length > 0 {
		length += ", in turns of " + s.Turns.Length.String()
	}
	fmt.Fprintf(out, "\nMedian of %d interleaved runs of %s, with bodies of %d bytes.\n", s.Reps, length, s.Size)
}

// addedCPU returns the table cell for the CPU time that c adds to a consumer without deduplication, divided by the time
// that deduplication by hand adds.
func (s *settings) addedCPU(c *candidate) string {
	if c.Name == plainName {
		return "–"
	}
	plain := s.columnOf(plainName, cpuTime)
	hand := s.columnOf(handName, cpuTime)
	ratios := c.column(cpuTime)
	for i := range ratios {
		ratios[i] = (ratios[i] - plain[i]) / (hand[i] - plain[i])
	}
	return formatRatios(ratios)
}

// formatRatios returns the median, and the range in brackets unless it is empty.
func formatRatios(ratios []float64) string {
	if slices.Min(ratios) == slices.Max(ratios) {
		return fmt.Sprintf("%.2f", ratios[0])
	}
	return fmt.Sprintf("%.2f (%.2f–%.2f)", median(ratios), slices.Min(ratios), slices.Max(ratios))
}

// printTable prints rows, of which the first is the header, as aligned Markdown.
func printTable(out io.Writer, rows [][]string) {
	w := tabwriter.NewWriter(out, 0, 0, 0, ' ', tabwriter.Debug|tabwriter.AlignRight|tabwriter.DiscardEmptyColumns)
	for _, cells := range slices.Insert(rows, 1, slices.Repeat([]string{"--:"}, len(rows[0]))) {
		fmt.Fprintf(w, "\v %s \t\n", strings.Join(cells, " \t "))
	}
	_ = w.Flush() // a failed write to the output cannot be reported
}

// describeLoad returns the table cell for the handler's duration, the message rate, the order and the distance.
func (s *settings) describeLoad() string {
	text := "no-op"
	switch {
	case s.Transact && s.Work > 0:
		text = "INSERT and " + s.Work.String()
	case s.Transact:
		text = "INSERT"
	case s.Work > 0:
		text = s.Work.String()
	}
	if s.Rate > 0 {
		text += " at " + formatNumber(float64(s.Rate)) + "/s"
	}
	if s.Orderly {
		text += ", orderly"
	}
	if s.Pgxpool {
		text += ", pgxpool"
	}
	if s.Distance > 0 {
		text += ", store " + s.Distance.String() + " away"
	}
	return text
}

// columnOf returns a measurement of each round of the consumer with this name, or nil if there is no valid one.
func (s *settings) columnOf(name string, n int) []float64 {
	for _, c := range s.Candidates {
		if c.Name == name && !c.Invalid {
			return c.column(n)
		}
	}
	return nil
}

func (c *candidate) column(n int) (values []float64) {
	for _, run := range c.Runs {
		values = append(values, run[n])
	}
	return values
}

// row returns a consumer's medians as table cells. baseline holds each round's speed of another consumer; the
// relative speed is computed round by round, so that machine noise cancels out.
func (c *candidate) row(baseline []float64) []string {
	cells := slices.Repeat([]string{"–"}, len(titles))
	if c.Invalid {
		cells[rate] = "invalid"
		return cells
	}
	for n := range cells {
		cells[n] = formatNumber(median(c.column(n)))
	}
	if most := slices.Max(c.column(handlers)); most > 0 {
		cells[handlers] = strconv.Itoa(int(most))
	}
	rates := c.column(rate)
	cells[lowToHigh] = formatNumber(slices.Min(rates)) + "–" + formatNumber(slices.Max(rates))
	if len(baseline) == len(rates) {
		ratios := slices.Clone(rates)
		for i := range ratios {
			ratios[i] /= baseline[i]
		}
		cells[toBaseline] = formatRatios(ratios)
	}
	return cells
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	middle := len(sorted) / 2
	return (sorted[middle] + sorted[(len(sorted)-1)/2]) / 2
}

// formatNumber formats a value with at least three significant digits and thousands separators.
func formatNumber(v float64) string {
	switch {
	case v == 0:
		return "–"
	case v < 9.995:
		return strconv.FormatFloat(v, 'f', 2, 64)
	case v < 99.95:
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	digits := strconv.FormatFloat(v, 'f', 0, 64)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}
