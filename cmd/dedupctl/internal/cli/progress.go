package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
)

// Progress draws a progress bar in the last line of a terminal, and nothing if the output is not a terminal. Lines
// written to it appear above the bar.
type Progress struct {
	out      io.Writer
	terminal bool

	mu      sync.Mutex // guards out and what follows
	drawn   time.Time  // when the bar was last drawn; zero if it is not on the screen
	written time.Time  // when a text was last printed
	status  string     // see SetStatus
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
		p.SetStatus("%s: at %d of %d", what, n, total)
		tenths := 10 * n / total
		if !p.terminal && tenths > printedTenths && time.Since(printed) >= 2*time.Second {
			printedTenths = tenths
			printed = time.Now()
			fmt.Fprintf(p, "%s: at %d of %d\n", what, n, total)
		}
	}
}

// SetStatus says what the command is doing. Only [Progress.Watch] shows it.
func (p *Progress) SetStatus(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status = fmt.Sprintf(format, args...)
}

// quietTime is how long Watch lets a command print nothing, if the output is not a terminal.
const quietTime = 5 * time.Second

// Watch shows the status and the elapsed time whenever the bar stands still, until stop is called. If the output is not
// a terminal, it prints them as a line after a few seconds without output, but only if inLines is true.
func (p *Progress) Watch(inLines bool) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	start := time.Now()
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for sleep.For(ctx, time.Second) {
			p.showStatus(time.Since(start), inLines)
		}
	})
	return func() {
		cancel()
		watcher.Wait()
		p.Clear()
	}
}

func (p *Progress) showStatus(elapsed time.Duration, inLines bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	text := fmt.Sprintf("%s (%v)", p.status, elapsed.Round(time.Second))
	switch {
	case p.status == "":
	case p.terminal && time.Since(p.drawn) >= time.Second/2:
		p.drawn = time.Now()
		fmt.Fprint(p.out, eraseLine, text)
	case !p.terminal && inLines && min(elapsed, time.Since(p.written)) >= quietTime:
		p.written = time.Now()
		fmt.Fprintln(p.out, text)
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
	if len(text) > 0 {
		p.written = time.Now()
	}
	return safeWriter{p.out}.Write(text)
}
