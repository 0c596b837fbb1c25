package sweep_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

const day = 24 * time.Hour

// largeSimulation skips a test that takes seconds of processor time in the quick tier, and under the race detector.
func largeSimulation(t *testing.T) {
	t.Helper()
	tier.Require(t, tier.Full)
	if tier.Race {
		t.Skip("SKIPPED: runs without the race detector")
	}
}

func TestNewReportsEveryOptionThatIsOutOfBounds(t *testing.T) {
	t.Parallel()
	_, err := sweep.New(nil, sweep.Options{Batch: -1})
	for _, want := range []string{
		"store <nil> must be", "Options.Batch is -1: must be between 1 and 10000",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to say %q", err, want)
		}
	}
}

func TestNewRejectsWhatIsJustOutOfBounds(t *testing.T) {
	t.Parallel()
	for _, o := range []sweep.Options{{Batch: -1}, {Batch: settings.MaxSweepBatch + 1}} {
		if l, err := sweep.New(&table{}, o); err == nil || l != nil || strings.Count(err.Error(), "Options.") != 1 {
			t.Errorf("%+v: got %v, want one complaint", o, err)
		}
	}
	for _, o := range []sweep.Options{{}, {Batch: 1}, {Batch: settings.MaxSweepBatch}} {
		if _, err := sweep.New(&table{}, o); err != nil {
			t.Errorf("%+v: got %v, want it accepted", o, err)
		}
	}
}

// wantKeptUp watches a table for one retention. Few of its records may be expired at any time, the sweeper may read
// each record only a few times, and the loop must not report a lag.
func wantKeptUp(t *testing.T, b *table, rate float64, wait func(time.Duration) *sweep.Loop) {
	t.Helper()
	records := rate * b.retention.Seconds()
	mostLeft := 0
	lag := time.Duration(0)
	before, _, _ := b.counts()
	for range 60 {
		lag = max(lag, wait(b.retention/60).Stats().Lag)
		_, _, left := b.counts()
		mostLeft = max(mostLeft, left)
	}
	examined, _, _ := b.counts()
	extra := float64(mostLeft) / records
	reads := float64(examined-before) / records
	t.Logf("at most %.2f extra records, %.1f reads for a record, lag up to %v", extra, reads, lag)
	if extra > 0.25 || reads > 10 || lag > settings.SweepLagAlarm/3 {
		t.Error("want at most 0.25 extra records, 10 reads, and no lag near the alert")
	}
}

func TestTheDefaultsKeepUpWithFewReads(t *testing.T) {
	for _, c := range []struct {
		rate      float64
		retention time.Duration
	}{{15_000, time.Minute}, {2000, time.Hour}, {200, 6 * time.Hour}} {
		for _, random := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v a second for %v, random keys %v", c.rate, c.retention, random), func(t *testing.T) {
				if c.retention > time.Minute {
					largeSimulation(t)
				}
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					b := newTable(t, c.rate, c.retention, random)
					l, _ := start(t, b, sweep.Options{})
					time.Sleep(3 * c.retention / 2)
					wantKeptUp(t, b, c.rate, func(d time.Duration) *sweep.Loop { time.Sleep(d); return l })
				})
			})
		}
	}
}

func TestAHealthyLargeTableHasNoLag(t *testing.T) {
	for name, unswept := range map[string]time.Duration{"in its first pass": 6 * time.Hour, "while it fills": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newTable(t, 200, 6*time.Hour, true)
				b.takes = 4800 * time.Millisecond // enough for five passes in a retention
				time.Sleep(unswept)
				l, _ := start(t, b, sweep.Options{})
				for range 12 * 6 {
					time.Sleep(10 * time.Minute)
					if lag := l.Stats().Lag; lag > settings.SweepLagAlarm/3 {
						t.Fatalf("got a lag of %v after %v, want none near the alert", lag, time.Since(b.start))
					}
				}
			})
		})
	}
}

func TestAQuietNightDoesNotSlowDownTheMorning(t *testing.T) {
	largeSimulation(t)
	for _, random := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const (
				rate  = 1000
				shift = time.Hour // a short day and a short night
			)
			b := newTable(t, 0, 2*shift, random)
			b.written = func(since time.Duration) float64 {
				return rate * (since/(2*shift)*shift + min(since%(2*shift), shift)).Seconds()
			}
			start(t, b, sweep.Options{Batch: settings.MaxSweepBatch})
			mostLeft := 0
			for range 6 * 60 {
				time.Sleep(shift / 60)
				_, _, left := b.counts()
				mostLeft = max(mostLeft, left)
			}
			extra := float64(mostLeft) / (rate * shift.Seconds())
			t.Logf("random keys %v: at most %.2f extra records", random, extra)
			if extra > 0.5 {
				t.Error("want at most 0.5 extra records")
			}
		})
	}
}

// A pass in which nothing is added or removed makes the loop plan for a quiet table.
func TestTheLoopCatchesUpAfterTheWritersHaveStalled(t *testing.T) {
	for _, random := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const (
				rate      = 15_000
				stallFrom = 25 * time.Second
				stallTo   = 50 * time.Second
			)
			b := newTable(t, 0, time.Minute, random)
			b.written = func(since time.Duration) float64 {
				return rate * (min(since, stallFrom) + max(0, since-stallTo)).Seconds()
			}
			l, _ := start(t, b, sweep.Options{})
			time.Sleep(settings.SweepLagAlarm)
			wantKeptUp(t, b, rate, func(d time.Duration) *sweep.Loop { time.Sleep(d); return l })
		})
	}
}

func TestManyProcessesThatRestartSweepLikeOne(t *testing.T) {
	largeSimulation(t)
	synctest.Test(t, func(t *testing.T) {
		b := newTable(t, 5000, time.Hour, false)
		var stops []func()
		restartOne := func(d time.Duration) *sweep.Loop {
			// Each process gets its own phase. Otherwise all would read the saved progress at the same simulated instant,
			// and the scheduler would decide how many of them take over.
			time.Sleep(1003 * time.Microsecond)
			l, stop := start(t, b, sweep.Options{})
			if stops = append(stops, stop); len(stops) > 5 { // A process lives for half a pass.
				stops[len(stops)-6]()
			}
			time.Sleep(d)
			return l
		}
		for range 90 {
			restartOne(time.Minute)
		}
		wantKeptUp(t, b, 5000, restartOne)
	})
}

func TestAQuietTableIsReadSlowlyAndItsBacklogIsRemovedQuickly(t *testing.T) {
	largeSimulation(t)
	synctest.Test(t, func(t *testing.T) {
		const records = 3_000_000
		b := newTable(t, 0, 30*day, true)
		b.written = func(since time.Duration) float64 { return min(records, float64(since)) } // all at the start
		time.Sleep(time.Second)
		l, _ := start(t, b, sweep.Options{})
		time.Sleep(5 * time.Hour)
		before, _, _ := b.counts()
		time.Sleep(5 * time.Hour)
		if examined, _, _ := b.counts(); (examined-before)/(5*3600) > 1001 {
			t.Errorf("%d records were read in five quiet hours, want 1000 a second at most", examined-before)
		}
		for passes := l.Stats().Passes; l.Stats().Passes == passes; {
			time.Sleep(time.Second)
		}
		b.change(func() { b.retention = time.Second })
		time.Sleep(7 * time.Minute) // A quiet pass takes 50 minutes.
		if _, _, left := b.counts(); left > 0 {
			t.Errorf("%d expired records are left, want none", left)
		}
	})
}

func TestTheSweeperNeverWorksInBursts(t *testing.T) {
	for name, c := range map[string]struct{ swept, unswept time.Duration }{
		"in the first pass of a full table": {0, 65 * time.Minute},
		"when the first records expire":     {50 * time.Minute, 0},
		"after a pause of all processes":    {80 * time.Minute, 5 * time.Minute},
	} {
		for _, random := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, random keys %v", name, random), func(t *testing.T) {
				if c.swept > 0 {
					largeSimulation(t)
				}
				synctest.Test(t, func(t *testing.T) {
					b := newTable(t, 1000, time.Hour, random)
					if c.swept > 0 {
						_, stop := start(t, b, sweep.Options{})
						time.Sleep(c.swept)
						stop()
					}
					time.Sleep(c.unswept)
					start(t, b, sweep.Options{})
					for range 180 {
						examinedBefore, removedBefore, _ := b.counts()
						time.Sleep(5 * time.Second)
						examined, removed, _ := b.counts()
						reads := (examined - examinedBefore) / 5
						removals := (removed - removedBefore) / 5
						if reads > 60_000 || removals > 6000 {
							t.Fatalf("got %d reads and %d removals a second, want at most 60000 and 6000", reads, removals)
						}
					}
				})
			})
		}
	}
}

func TestShortLivedProcessesCatchUpWithAFullTable(t *testing.T) {
	for _, rate := range []float64{1000, 15_000} {
		for _, random := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v a second, random keys %v", rate, random), func(t *testing.T) {
				if rate > 1000 {
					largeSimulation(t)
				}
				synctest.Test(t, func(t *testing.T) {
					b := newTable(t, rate, 10*time.Minute, random)
					time.Sleep(2 * b.retention)
					runOne := func(d time.Duration) *sweep.Loop {
						l, stop := start(t, b, sweep.Options{})
						defer stop()
						time.Sleep(d)
						return l
					}
					for time.Since(b.start) < 5*b.retention {
						runOne(5 * time.Second)
					}
					wantKeptUp(t, b, rate, runOne)
				})
			})
		}
	}
}

func TestPassOvertakesConsumersWritingAtItsSpeedLimit(t *testing.T) {
	largeSimulation(t)
	synctest.Test(t, func(t *testing.T) {
		b := newTable(t, 30_000, 90*time.Minute, false)
		time.Sleep(b.retention - time.Minute)
		l, _ := start(t, b, sweep.Options{})
		time.Sleep(b.retention)
		if _, _, left := b.counts(); l.Stats().Passes == 0 {
			t.Errorf("the first pass has not ended after a whole retention, and %d expired records are left", left)
		}
	})
}

func TestALoopRunsOnceAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := start(t, newTable(t, 1, day, false), sweep.Options{})
		if err := l.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "already running") {
			t.Errorf("a second Run: got %v, want it rejected", err)
		}
	})
}
