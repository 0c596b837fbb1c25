package main

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
)

// figures are the columns of the table for one run; 0 is what nobody measured.
type figures [len(titles)]float64

const (
	rate = iota
	lowToHigh
	toPlain
	cpuTime
	p50
	p99
	trips
	redisCPU
	mysqlCPU
)

var titles = [...]string{
	"messages/s", "low–high", "× plain", "CPU µs", "added p50 µs", "p99 µs", "trips", "Redis µs", "MySQL µs",
}

// table prints medians as Markdown that is readable in a terminal, too.
func (s *settings) table(out io.Writer) {
	w := tabwriter.NewWriter(out, 0, 0, 0, ' ', tabwriter.Debug|tabwriter.AlignRight|tabwriter.DiscardEmptyColumns)
	line := func(cells ...string) { fmt.Fprintf(w, "\v %s \t\n", strings.Join(cells, " \t ")) }
	row := func(cells []string) {
		for n := mysqlCPU; n >= redisCPU; n-- { // a server that took no part has no column
			if !slices.ContainsFunc(s.Field, func(c *contender) bool { return slices.Max(append(c.column(n), 0)) > 0 }) {
				cells = slices.Delete(cells, 5+n, 6+n)
			}
		}
		line(cells...)
	}
	row(append([]string{"batch", "callbacks", "duplicates", "your code", "consumer"}, titles[:]...))
	row(slices.Repeat([]string{"--:"}, 5+len(titles)))
	load := []string{strconv.Itoa(s.Batch), strconv.Itoa(s.Callbacks), strconv.Itoa(s.Copies) + " %", s.load()}
	for _, who := range s.Field {
		row(slices.Concat(load, []string{who.Name}, who.row(s.plainRates())))
	}
	_ = w.Flush() // an output that fails has nobody to tell
	warmup := ""
	if s.Warmup != "" {
		warmup = ", each after a warm-up"
	}
	fmt.Fprintf(out, "\nMedian of %d runs of %s messages of %d bytes%s.\n",
		s.Reps, number(float64(s.Messages)), s.Size, warmup)
}

// load says what the callback does, and how often.
func (s *settings) load() string {
	text := "no-op"
	if s.Work > 0 {
		text = s.Work.String()
	}
	if s.Rate > 0 {
		text += " at " + number(float64(s.Rate)) + "/s"
	}
	if s.Linger != 0 {
		text += ", linger " + max(s.Linger, 0).String()
	}
	return text
}

func (s *settings) plainRates() (rates []float64) {
	for _, who := range s.Field {
		if who.Name == plainName && !who.Invalid {
			return who.column(rate)
		}
	}
	return nil
}

func (c *contender) column(n int) (values []float64) {
	for _, run := range c.Runs {
		values = append(values, run[n])
	}
	return values
}

// row is the medians of a contender. Each run is compared with that of plain in the same
// turn, which had the same noise.
func (c *contender) row(plain []float64) []string {
	cells := slices.Repeat([]string{"–"}, len(titles))
	if c.Invalid {
		cells[rate] = "invalid"
		return cells
	}
	for n := range cells {
		cells[n] = number(median(c.column(n)))
	}
	rates := c.column(rate)
	cells[lowToHigh] = number(slices.Min(rates)) + "–" + number(slices.Max(rates))
	if len(plain) == len(rates) {
		ratios := slices.Clone(rates)
		for i := range ratios {
			ratios[i] /= plain[i]
		}
		cells[toPlain] = number(median(ratios))
	}
	return cells
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	middle := len(sorted) / 2
	return (sorted[middle] + sorted[(len(sorted)-1)/2]) / 2
}

// number prints three digits or more, with groups of thousands.
func number(v float64) string {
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

// lastLine and lastLines are the ends of what a program printed.
func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}

func lastLines(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return "  " + strings.Join(lines[max(0, len(lines)-10):], "\n  ")
}
