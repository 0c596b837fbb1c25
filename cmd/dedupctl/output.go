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

// print writes v as JSON, or has table write it with tabs between the columns.
func (s *desk) print(v any, table func(io.Writer)) error {
	if s.format == "json" {
		return json.NewEncoder(s.stdout).Encode(v)
	}
	w := tabwriter.NewWriter(s.stdout, 0, 0, 2, ' ', 0)
	table(w)
	return w.Flush()
}

var plainWord = regexp.MustCompile(`^[\w./-]+$`)

// quoted is text as one word of a shell.
func quoted(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// progress is a bar in the last line of a terminal, and nothing elsewhere. Lines written to it go above the bar.
type progress struct {
	out      io.Writer
	terminal bool

	mu    sync.Mutex // guards out and what follows
	drawn time.Time  // zero while no bar is there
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
	if p.drawn = time.Now(); total == 0 {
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
