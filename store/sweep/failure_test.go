package sweep_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

func logTo(log *bytes.Buffer) sweep.Options {
	return sweep.Options{Logger: slog.New(slog.NewTextHandler(log, nil))}
}

func TestFailuresBackOffAndDoNotStopTheLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		b := newTable(t, 1, time.Minute, false)
		down := errors.New("connection refused")
		b.err = down
		l, stop := start(t, b, logTo(&log))
		time.Sleep(5 * time.Minute)
		got := l.Stats()
		if got.Failures < 20 || got.Failures > 70 || !errors.Is(got.Err, down) || got.Lag != 5*time.Minute {
			t.Errorf("got %+v, want a failure about every 10 s and a lag of 5m", got)
		}
		b.change(func() {
			b.err = &store.Error{Driver: "mysqlstore", Op: "sweep", Class: store.NotRetryable, Err: errors.New("denied")}
		})
		time.Sleep(time.Minute)
		b.change(func() { b.err = nil })
		time.Sleep(time.Minute)
		if got := l.Stats(); got.Failures != 0 || got.Err != nil || got.Removed < 300 || got.Lag > time.Second {
			t.Errorf("got %+v after the outage, want the backlog removed", got)
		}
		stop()
		wantLines(t, log.String(), `WARN msg="sweep: cannot remove expired records`, "ERROR", `resumed removing expired records" failures=`)
	})
}

func TestSlowStepFailsButCanceledStepDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTable(t, 1, day, false)
		b.takes = time.Hour
		l, stop := start(t, b, logTo(new(bytes.Buffer)))
		time.Sleep(15 * time.Second)
		stop()
		if got := l.Stats(); !errors.Is(got.Err, context.DeadlineExceeded) || got.Failures != 1 || b.steps != 2 {
			t.Errorf("got %+v after %d steps, want one missed deadline in two", got, b.steps)
		}
	})
}

func TestEveryProcessShowsThatTheSweeperIsTooSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		b := newTable(t, 6000, time.Minute, false)
		sweeping, _ := start(t, b, logTo(new(bytes.Buffer)))
		b.change(func() { b.takes = time.Second }) // for 5000 records
		watching, stop := start(t, b, logTo(&log))
		neverRun, _ := sweep.New(b, sweep.Options{})
		time.Sleep(time.Hour)
		stop()
		for i, l := range []*sweep.Loop{sweeping, watching, neverRun} {
			if got := l.Stats(); got.Lag < 50*time.Minute || got.Err != nil || (i > 0 && got.Removed > 0) {
				t.Errorf("loop %d: got %+v, want a lag of nearly an hour", i, got)
			}
		}
		wantLines(t, log.String(), `WARN msg="sweep: expired records are being removed too slowly`)
	})
}

func TestAFirstPassThatNeverEndsHasALag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTable(t, 3000, day, false)
		b.takes = 2 * time.Second // for 5000 records
		l, _ := start(t, b, logTo(new(bytes.Buffer)))
		time.Sleep(9 * time.Hour)
		if got := l.Stats(); got.Passes != 0 || got.Lag != time.Hour {
			t.Errorf("got %+v, want no pass and a lag of an hour", got)
		}
	})
}

// broken is the table as one process sees it whose sweeps or saves do not work.
type broken struct {
	*table
	sweep   func() error
	saveErr error
}

func (b broken) Sweep(ctx context.Context, after string, limit int) (store.SweepResult, error) {
	if err := b.sweep(); err != nil {
		return store.SweepResult{}, err
	}
	return b.table.Sweep(ctx, after, limit)
}

func (b broken) PutMetadata(ctx context.Context, entries []store.Metadata) error {
	if b.saveErr != nil {
		return b.saveErr
	}
	return b.table.PutMetadata(ctx, entries)
}

func TestAnotherProcessTakesOverFromFailedOrHungSweeper(t *testing.T) {
	for name, delay := range map[string]time.Duration{"fails": 0, "hangs": 2 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newTable(t, 100, time.Second, false)
				first, _ := start(t, broken{table: b, sweep: func() error {
					time.Sleep(delay)
					return errors.New("no route to host")
				}}, logTo(new(bytes.Buffer)))
				second, _ := start(t, b, sweep.Options{})
				time.Sleep(time.Minute)
				if got := second.Stats(); got.Removed == 0 || got.Lag > time.Second {
					t.Errorf("got %+v from the second, want it to sweep", got)
				}
				time.Sleep(2 * time.Minute)
				if got := first.Stats(); got.Err != nil || got.Lag > time.Minute {
					t.Errorf("got %+v from the first, want it to stand by", got)
				}
			})
		})
	}
}

func TestAFullDatabaseIsSweptAlthoughItRejectsTheProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		b := broken{newTable(t, 100, time.Second, false), func() error { return nil }, errors.New("table is full")}
		l, stop := start(t, b, logTo(&log))
		time.Sleep(time.Minute)
		stop()
		if got := l.Stats(); got.Removed < 4000 {
			t.Errorf("got %+v, want most of 6000 records removed", got)
		}
		wantLines(t, log.String(), "cannot save progress")
	})
}

// wantLines wants the log to have these lines and no others.
func wantLines(t *testing.T, log string, want ...string) {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(log), "\n")
	for i, line := range lines {
		if len(lines) != len(want) || !strings.Contains(line, want[i]) {
			t.Errorf("got the log\n%swant lines with %q", log, want)
			return
		}
	}
}
