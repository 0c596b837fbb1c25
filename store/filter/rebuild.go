package filter

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/bloom"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/pages"
)

// turn adds to the newest filter what is new in the index, and makes another one if it is time. That one
// is filled in the next turn: until then, transactions end that have added their keys to the old one only.
func (k *Manager) turn(ctx context.Context) error {
	f := k.filters.Load()
	if f.next == nil {
		err := k.fill(ctx, f.now)
		k.measure()
		if err != nil || k.Stats().Keys < k.alarm {
			return err
		}
		return k.renew(ctx, f.now)
	}
	if err := k.fill(ctx, f.next); err != nil {
		return err
	}
	k.use(f.next)
	k.measure()
	k.tell(ctx, "filter: the new filter is in use")
	return nil
}

// fill adds the records of the index that the newest filter does not have yet.
func (k *Manager) fill(ctx context.Context, newest *planned) error {
	var numbers []uint64
	return k.read(ctx, &k.after, func(page []store.Digest) {
		numbers = numbers[:0]
		for _, digest := range page {
			numbers = append(numbers, bloom.HashDigest(digest))
		}
		newest.Add(numbers...)
		k.filled += uint64(len(page))
		k.progress(ctx)
	})
}

// renew makes a filter for half as many keys again as the index has.
func (k *Manager) renew(ctx context.Context, old *planned) error {
	k.tell(ctx, "filter: nearly full, making a new one")
	after, records := "", uint64(0)
	err := k.read(ctx, &after, func(page []store.Digest) { records += uint64(len(page)) })
	if err != nil {
		return err
	}
	next, err := k.make(max(k.least, records*3/2))
	if err != nil {
		k.refused(ctx, err)
		if next, err = k.make(old.keys); err != nil { // it forgets what has expired
			return err
		}
	}
	k.after, k.filled, k.records, k.told = "", 0, records, time.Now()
	k.filters.Store(&filters{old, next})
	k.measure()
	return nil
}

func (k *Manager) read(ctx context.Context, after *string, take func([]store.Digest)) error {
	return pages.Read(ctx, k.index, k.options.MinExpiresIn, after, func(page []store.Digest) error { take(page); return nil })
}
