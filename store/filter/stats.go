package filter

import (
	"context"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ManagerStats are the numbers of a [Manager]. Keys, Fill and Rate are up to ManagerOptions.Every old.
type ManagerStats struct {
	Keys    uint64  // in the filter, to about 1 %
	Planned uint64  // keys that the filter is made for
	Fill    float64 // Keys of Planned, 0 to 1; more if the filter is too small
	Rate    float64 // share of new keys that may have been added, by the filter: 0 to 1. Each costs a read
	Bytes   uint64  // of memory, with the new filter while there is one
	Rebuild float64 // how much of the new filter is filled, 0 to 1; 0 while there is none
	Err     error   // why the index could not be read in the latest turn, or nil
}

// Stats returns the latest numbers. It is cheap.
func (k *Manager) Stats() ManagerStats {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.stats
}

// Gauges returns the numbers of Stats for metrics and tools.
func (k *Manager) Gauges() []store.Gauge { return k.Stats().Gauges() }

// Gauges returns s for metrics and tools.
func (s ManagerStats) Gauges() []store.Gauge {
	return []store.Gauge{
		{Name: "filter_keys", Help: "Keys in the filter.", Value: float64(s.Keys)},
		{Name: "filter_fill_ratio", Help: "Keys in the filter, as a share of those it was made for.", Value: s.Fill},
		{Name: "filter_rebuild_ratio", Help: "How much of a larger filter is built.", Value: s.Rebuild},
	}
}

// measure reads the whole filter.
func (k *Manager) measure() {
	f := k.filters.Load()
	s := ManagerStats{Keys: f.now.Count(), Planned: f.now.keys, Rate: f.now.Rate(), Bytes: f.now.Size()}
	s.Fill = float64(s.Keys) / float64(s.Planned)
	if f.next != nil {
		s.Bytes += f.next.Size()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	s.Rebuild, s.Err = k.rebuilt(), k.stats.Err
	k.stats = s
}

// rebuilt is how much of the next filter is filled. The index may have more records by now.
func (k *Manager) rebuilt() float64 {
	if k.records == 0 {
		return 0
	}
	return min(float64(k.filled)/float64(k.records), 1)
}

// progress notes how much of the next filter is filled, and tells it now and then.
func (k *Manager) progress(ctx context.Context) {
	done := k.rebuilt()
	k.mu.Lock()
	k.stats.Rebuild = done
	k.mu.Unlock()
	if done > 0 && done < 1 && time.Since(k.told) >= k.options.Every {
		k.told = time.Now()
		k.tell(ctx, "filter: filling the new filter")
	}
}

func (k *Manager) tell(ctx context.Context, event string) {
	s := k.Stats()
	k.options.Logger.LogAttrs(ctx, slog.LevelInfo, event, slog.Uint64("keys", s.Keys), slog.Uint64("planned", s.Planned),
		slog.Uint64("bytes", s.Bytes), slog.Float64("rebuild", s.Rebuild))
}

func (k *Manager) refused(ctx context.Context, err error) {
	k.options.Logger.LogAttrs(ctx, slog.LevelWarn, "filter: it cannot grow, and more new keys cost a read: raise MaxBytes",
		slog.Any("error", err))
}

// note keeps the outcome of a turn, and logs an error that the turn before did not have, and the end of errors.
func (k *Manager) note(ctx context.Context, err error) {
	k.mu.Lock()
	before := k.stats.Err
	k.stats.Err = err
	k.mu.Unlock()
	switch {
	case err == nil && before != nil:
		k.options.Logger.LogAttrs(ctx, slog.LevelInfo, "filter: the index is read again")
	case err != nil && (before == nil || before.Error() != err.Error()):
		k.options.Logger.LogAttrs(ctx, slog.LevelWarn, "filter: the index cannot be read; trying again soon",
			slog.Any("error", err))
	}
}
