package cli

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// Progress draws a progress bar in the last line of a terminal, and nothing if the output is not a terminal. Lines
// written to it appear above the bar.
type Progress struct {
	out      io.Writer
	terminal bool

	mu    sync.Mutex // guards out and what follows
	drawn time.Time  // when the bar was last drawn; zero if it is not on the screen
}

// NewProgress returns a progress bar that draws to out.
func NewProgress(out io.Writer) *Progress {
	out = Unescaped(out)
	return &Progress{out: out, terminal: IsTerminal(out)}
}

const eraseLine = "\r\x1b[K"

// Show draws the bar.
func (p *Progress) Show(n, total int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.terminal || total <= 0 || time.Since(p.drawn) < 100*time.Millisecond {
		return
	}
	p.drawn = time.Now()
	const width = 30
	fmt.Fprintf(p.out, "%s[%-*s] %d of %d", eraseLine, width, strings.Repeat("#", width*min(n, total)/total), n, total)
}

// Counter returns a function that counts one of total entries and shows the bar. If the output is not a terminal, it
// prints a line for each tenth of the entries instead, but not more often than every two seconds.
func (p *Progress) Counter(what string, total int) func() {
	var mu sync.Mutex // guards what follows
	var n, printedTenths int
	printed := time.Now()
	return func() {
		mu.Lock()
		defer mu.Unlock()
		n++
		p.Show(n, total)
		tenths := 10 * n / total
		if !p.terminal && tenths > printedTenths && time.Since(printed) >= 2*time.Second {
			printedTenths = tenths
			printed = time.Now()
			fmt.Fprintf(p, "%s: at %d of %d\n", what, n, total)
		}
	}
}

// Clear removes the bar from the screen.
func (p *Progress) Clear() { fmt.Fprint(p) }

// Write removes the bar, and prints text with its control characters escaped.
func (p *Progress) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.drawn.IsZero() {
		p.drawn = time.Time{}
		fmt.Fprint(p.out, eraseLine)
	}
	return safeWriter{p.out}.Write(text)
}
