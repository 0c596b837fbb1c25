package filter

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/pages"
)

// restFactor limits the load on the database: after a scan, the Manager waits this many times the scan's duration
// before it scans again for the keys of other processes.
const restFactor = 100

// refresh adds the database's done keys to the Bloom filter, and creates a replacement if it is nearly full. The
// next refresh fills the replacement; by then, transactions that only updated the old filter have committed.
func (m *Manager) refresh(ctx context.Context) error {
	f := m.filters.Load()
	if f.next == nil {
		var err error
		if !time.Now().Before(m.nextScan) {
			err = m.fill(ctx, f.current)
		}
		m.measure()
		if err != nil || m.Stats().Keys < m.rebuildAt {
			return err
		}
		return m.startRebuild(ctx, f.current)
	}
	if err := m.fill(ctx, f.next); err != nil {
		return err
	}
	m.activate(f.next)
	m.measure()
	m.logEvent(ctx, "filter: the new filter is in use")
	return nil
}

// fill adds the database's done keys to a Bloom filter. After an error, the next call continues the scan.
func (m *Manager) fill(ctx context.Context, newest *sizedFilter) error {
	if m.cursor == "" {
		m.filled = 0
	}
	began := time.Now()
	err := m.read(ctx, &m.cursor, func(hashes []uint64) {
		newest.Add(hashes...)
		m.filled += uint64(len(hashes))
		m.reportProgress(ctx)
	})
	if err == nil {
		m.nextScan = time.Now().Add(restFactor * time.Since(began))
	}
	return err
}

// startRebuild counts the database's done keys and creates an empty Bloom filter for 1.5 times as many.
func (m *Manager) startRebuild(ctx context.Context, old *sizedFilter) error {
	m.logEvent(ctx, "filter: nearly full, making a new one")
	after := ""
	records := uint64(0)
	err := m.read(ctx, &after, func(page []uint64) { records += uint64(len(page)) })
	if err != nil {
		return err
	}
	next, err := m.newFilter(max(m.minKeys, records*3/2))
	if err != nil {
		m.logCannotGrow(ctx, err)
		if next, err = m.newFilter(old.keys); err != nil { // a new filter of the same size at least drops expired keys
			return err
		}
	}
	m.cursor = ""
	m.filled = 0
	m.records = records
	m.lastLogged = time.Now()
	m.filters.Store(&filters{old, next})
	m.measure()
	return nil
}

func (m *Manager) read(ctx context.Context, after *string, take func([]uint64)) error {
	return pages.Read(ctx, m.index, m.options.MinExpiresIn, after, func(page []uint64) error {
		take(page)
		return nil
	})
}
