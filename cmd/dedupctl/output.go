package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"golang.org/x/term"
)

// print writes a value as JSON with -o json. Otherwise it calls table, and aligns the tab-separated columns.
func (op *operator) print(v any, table func(io.Writer)) error {
	if op.format == "json" {
		return json.NewEncoder(op.stdout).Encode(v)
	}
	w := tabwriter.NewWriter(op.stdout, 0, 0, 2, ' ', 0)
	table(w)
	return w.Flush()
}

var plainWord = regexp.MustCompile(`^[\w./-]+$`)

// shellQuote quotes a text so that a shell reads it as one word.
func shellQuote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// progress draws a progress bar in the last line of a terminal, and nothing if the output is not a terminal. Lines
// written to it appear above the bar.
type progress struct {
	out      io.Writer
	terminal bool

	mu    sync.Mutex // guards out and what follows
	drawn time.Time  // when the bar was last drawn; zero if it is not on the screen
}

func newProgress(out io.Writer) *progress { return &progress{out: out, terminal: isTerminal(out)} }

const eraseLine = "\r\x1b[K"

// show draws the bar, or only a count if total is 0.
func (p *progress) show(n, total int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.terminal || time.Since(p.drawn) < 100*time.Millisecond {
		return
	}
	p.drawn = time.Now()
	if total == 0 {
		fmt.Fprintf(p.out, "%s%d so far", eraseLine, n)
		return
	}
	const width = 30
	fmt.Fprintf(p.out, "%s[%-*s] %d of %d", eraseLine, width, strings.Repeat("#", width*n/total), n, total)
}

func (p *progress) clear() { fmt.Fprint(p) }

func (p *progress) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.drawn.IsZero() {
		p.drawn = time.Time{}
		fmt.Fprint(p.out, eraseLine)
	}
	return p.out.Write(text)
}
