package sweep_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

// table simulates a database with any number of records. It keeps no records, only how many have been written and
// removed. Keys rise with time, or are random; then the table has parts that each get an equal share of the records.
type table struct {
	store.Store // keeps the progress

	retention time.Duration
	takes     time.Duration // for each step
	start     time.Time
	written   func(since time.Duration) float64 // how many records were written in that time after the start

	mu                sync.Mutex // guards all below
	gone              []int      // removed records of each part
	examined, removed int
	steps             int
	err               error
}

// newTable returns a table that gets so many records a second. Call it inside a bubble.
func newTable(t *testing.T, rate float64, retention time.Duration, random bool) *table {
	t.Helper()
	metadata, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	b := &table{Store: metadata, retention: retention, start: time.Now(), gone: make([]int, 1)}
	b.written = func(since time.Duration) float64 { return rate * since.Seconds() }
	if random {
		b.gone = make([]int, 50)
	}
	return b
}

// inPart returns how many records each part had got some time ago.
func (b *table) inPart(ago time.Duration) int {
	return int(b.written(max(0, time.Since(b.start)-ago))) / len(b.gone)
}

// partSize is more than the records that a part ever gets. A position is the part times this, plus a record's number.
const partSize = 1 << 40

func (b *table) Sweep(ctx context.Context, after string, limit int) (r store.SweepResult, err error) {
	b.mu.Lock()
	b.steps++
	takes := b.takes
	b.mu.Unlock()
	if takes > 0 {
		select {
		case <-time.After(takes):
		case <-ctx.Done():
			return r, ctx.Err()
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		return r, b.err
	}
	at, _ := strconv.Atoi(after)
	for part, from := at/partSize, at%partSize; part < len(b.gone) && r.Next == ""; part, from = part+1, 0 {
		from = max(from, b.gone[part])
		to := min(b.inPart(0), from+limit-r.Examined)
		r.Examined += to - from
		if expired := min(to, b.inPart(b.retention)); from == b.gone[part] && expired > from {
			r.Removed += expired - from
			b.gone[part] = expired
		}
		if r.Examined == limit {
			r.Next = strconv.Itoa(part*partSize + to)
		}
	}
	b.examined += r.Examined
	b.removed += r.Removed
	return r, nil
}

// change calls f while no step looks at the table.
func (b *table) change(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

// counts returns how many records were examined and removed, and how many expired ones are left.
func (b *table) counts() (examined, removed, left int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.examined, b.removed, len(b.gone)*b.inPart(b.retention) - b.removed
}

// start runs a loop until stop is called or the test ends, and wants it to end at that very moment.
func start(t *testing.T, s store.Store, o sweep.Options) (l *sweep.Loop, stop func()) {
	t.Helper()
	l, err := sweep.New(s, o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- l.Run(ctx) }()
	synctest.Wait()
	stop = sync.OnceFunc(func() {
		cancel()
		at := time.Now()
		if err := <-ended; err != nil || !time.Now().Equal(at) {
			t.Errorf("Run returned %v %v after its context had ended, want nil immediately", err, time.Since(at))
		}
	})
	t.Cleanup(stop)
	return l, stop
}
