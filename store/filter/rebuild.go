package filter

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/bloom"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/pages"
)

// refresh adds the database's new done keys to the Bloom filter, and creates a replacement if it is nearly full. The
// next refresh fills the replacement; by then, transactions that only updated the old filter have committed.
func (m *Manager) refresh(ctx context.Context) error {
	f := m.filters.Load()
	if f.next == nil {
		err := m.fill(ctx, f.current)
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

// fill adds to a Bloom filter the done keys that it has not yet read from the database.
func (m *Manager) fill(ctx context.Context, newest *sizedFilter) error {
	var hashes []uint64
	return m.read(ctx, &m.cursor, func(page []store.Digest) {
		hashes = hashes[:0]
		for _, digest := range page {
			hashes = append(hashes, bloom.HashDigest(digest))
		}
		newest.Add(hashes...)
		m.filled += uint64(len(page))
		m.reportProgress(ctx)
	})
}

// startRebuild counts the database's done keys and creates an empty Bloom filter for 1.5 times as many.
func (m *Manager) startRebuild(ctx context.Context, old *sizedFilter) error {
	m.logEvent(ctx, "filter: nearly full, making a new one")
	after, records := "", uint64(0)
	err := m.read(ctx, &after, func(page []store.Digest) { records += uint64(len(page)) })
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
	m.cursor, m.filled, m.records, m.lastLogged = "", 0, records, time.Now()
	m.filters.Store(&filters{old, next})
	m.measure()
	return nil
}

func (m *Manager) read(ctx context.Context, after *string, take func([]store.Digest)) error {
	return pages.Read(ctx, m.index, m.options.MinExpiresIn, after, func(page []store.Digest) error {
		take(page)
		return nil
	})
}
