// Package loglimit suppresses repeated log lines. Without it, an outage would write the same line for every call.
package loglimit

import (
	"log/slog"
	"sync"
	"time"
)

// interval is the minimum time between two lines of the same kind.
const interval = 10 * time.Second

// Limiter allows one line of each kind every ten seconds. It never forgets a kind, so the kinds must be few. The zero
// value is ready to use, and it is safe for concurrent use.
type Limiter[Kind comparable] struct {
	mu     sync.Mutex
	recent map[Kind]*recentLine // guarded by mu
}

// recentLine says when a kind of line was last written, and how many were suppressed since then.
type recentLine struct {
	written    time.Time
	suppressed int
}

// Allow reports whether to write a line now. If so, it returns the line's attributes, and appends the number of lines
// of that kind that were suppressed since the last one, if there were any.
func (l *Limiter[Kind]) Allow(kind Kind, attrs ...slog.Attr) (_ []slog.Attr, allowed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.recent == nil {
		l.recent = map[Kind]*recentLine{}
	}
	last := l.recent[kind]
	if last == nil {
		l.recent[kind] = &recentLine{written: time.Now()}
		return attrs, true
	}
	if time.Since(last.written) < interval {
		last.suppressed++
		return nil, false
	}
	if last.suppressed > 0 {
		attrs = append(attrs, slog.Int("suppressed", last.suppressed))
	}
	*last = recentLine{written: time.Now()}
	return attrs, true
}
