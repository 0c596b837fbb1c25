package redisfilter

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/single"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/bloom"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/pages"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sleep"
)

const (
	keep      = time.Hour   // how long Redis has a filter that nobody looks after
	lease     = time.Minute // of the process that looks after it
	alarm     = 0.8         // a filter so full is replaced
	growth    = 1.5         // its successor has room for so many times the keys of the index
	callTime  = 10 * time.Second
	startWait = 2 * viewTime // until all consumers add keys to a new filter, or trust none
)

// state is what Redis has beside the filters. Now answers, and Next is being filled; new keys are
// added to both.
type state struct {
	Now  *generation `json:"now,omitempty"`
	Next *generation `json:"next,omitempty"`
	Keys float64     `json:"keys,omitempty"` // in Now, by estimate
}

// Run keeps the filter in use until ctx ends; then it returns nil. One process of all looks after it
// each minute: it fills the first filter from the index, and a larger one when that is 80 % full. If
// Redis or the index does not answer, Run tries again. It returns an error if it is running already.
func (f *Filter) Run(ctx context.Context) error {
	if !f.running.CompareAndSwap(false, true) {
		return errors.New("redisfilter: it is running already: call Run only once")
	}
	defer f.running.Store(false)
	done := make(chan struct{})
	defer func() { <-done }()
	go func() {
		defer close(done)
		for ; ctx.Err() == nil; sleep.For(ctx, f.every) {
			if err := f.turn(ctx); err != nil && ctx.Err() == nil {
				f.options.Logger.Warn("redisfilter: the filter could not be looked after; trying again in a minute", "error", err)
			}
		}
	}()
	for ; ctx.Err() == nil; sleep.For(ctx, lookTime) {
		began := time.Now()
		call, cancel := context.WithTimeout(ctx, viewTime)
		if s, err := f.look(call); err == nil {
			f.view.Store(&view{s, began.Add(viewTime)})
		}
		cancel()
	}
	return nil
}

func (f *Filter) state() string { return "dedup-filter:{" + f.name + "}" }

func (f *Filter) look(ctx context.Context) (s state, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	text, err := f.client.Get(ctx, f.state()).Bytes()
	if errors.Is(err, redis.Nil) {
		return state{}, nil
	}
	if err != nil {
		return state{}, err
	}
	return s, json.Unmarshal(text, &s)
}

func (f *Filter) publish(ctx context.Context, s state) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return f.client.Set(ctx, f.state(), text, keep).Err()
}

// turn looks after the filter, unless another process does. One that loses its claim stops at the
// next page.
func (f *Filter) turn(ctx context.Context) error {
	one, token := single.Of(f.index), store.NewOwner()
	key := store.Key{Application: "dedup-filter", Topic: "filter", ID: f.name}
	v, err := one.Claim(ctx, store.Claim{Key: key, Owner: token, Lease: lease, AttemptRetention: lease})
	if err != nil || v.State != store.Claimed {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTime)
		defer cancel()
		_ = one.Release(ctx, key, token, false) // else it lapses
	}()
	return f.care(ctx, func() error { return one.Renew(ctx, key, token) })
}

func (f *Filter) care(ctx context.Context, renew func() error) error {
	s, err := f.look(ctx)
	if err != nil {
		return err
	}
	if s.Now != nil {
		var whole bool
		switch s.Keys, whole, err = f.measure(ctx, s.Now); {
		case err != nil:
			return err
		case !whole:
			s.Now = nil // Redis has lost a part
		case s.Next == nil && s.Keys < alarm*float64(s.Now.Keys):
			return f.publish(ctx, s)
		}
	}
	if s.Next == nil { // else a process has died while it filled that
		if s.Next, err = f.grow(ctx, renew); err != nil {
			return err
		}
		if err := f.publish(ctx, s); err != nil {
			return err
		}
		f.options.Logger.Info("redisfilter: filling a new filter", "planned", s.Next.Keys, "bytes", s.Next.Bytes*parts)
		if !sleep.For(ctx, startWait) {
			return ctx.Err()
		}
	}
	if err := f.fill(ctx, s.Next, renew); err != nil {
		return err
	}
	f.options.Logger.Info("redisfilter: the new filter is in use", "planned", s.Next.Keys)
	return f.publish(ctx, state{Now: s.Next}) // Redis forgets the old one
}

// measure estimates the keys of g from one of its parts. whole tells that Redis has all parts; it keeps
// them for longer then.
func (f *Filter) measure(ctx context.Context, g *generation) (keys float64, whole bool, err error) {
	var set *redis.IntCmd
	var sizes [parts]*redis.IntCmd
	_, err = f.client.Pipelined(ctx, func(p redis.Pipeliner) error {
		set = p.BitCount(ctx, f.part(g, 0), nil)
		for part := range sizes {
			sizes[part] = p.StrLen(ctx, f.part(g, uint64(part)))
			p.Expire(ctx, f.part(g, uint64(part)), keep)
		}
		return nil
	})
	whole = true
	for _, size := range sizes {
		whole = whole && uint64(size.Val()) == g.Bytes
	}
	all := float64(g.Bytes * 8)
	return -all / perKey * math.Log1p(-min(float64(set.Val()), all-1)/all) * parts, whole, err
}

// grow makes an empty filter for half as many keys again as the index has.
func (f *Filter) grow(ctx context.Context, renew func() error) (*generation, error) {
	records, after := 0, ""
	err := pages.Read(ctx, f.index, 0, &after, func(page []store.Digest) error { records += len(page); return renew() })
	if err != nil {
		return nil, err
	}
	g := &generation{ID: store.NewOwner().String(), Keys: max(f.keys, uint64(float64(records)*growth))}
	bytes, err := filter.Plan(g.Keys, f.options.Rate)
	if err != nil {
		return nil, err
	}
	if bytes > f.options.MaxBytes {
		f.options.Logger.Warn("redisfilter: it cannot grow, and more new keys cost a read: raise MaxBytes",
			slog.Uint64("wanted", bytes))
		bytes = f.options.MaxBytes
	}
	g.Bytes = max(bytes/parts/(block/8), 1) * (block / 8)
	_, err = f.client.Pipelined(ctx, func(p redis.Pipeliner) error {
		for part := range uint64(parts) {
			p.SetBit(ctx, f.part(g, part), int64(g.Bytes*8-1), 0)
			p.Expire(ctx, f.part(g, part), keep)
		}
		return nil
	})
	return g, err
}

// fill adds the keys of the index to g. It collects them in memory: key by key, Redis would need minutes.
func (f *Filter) fill(ctx context.Context, g *generation, renew func() error) error {
	memory := make([][]byte, parts)
	for part := range memory {
		memory[part] = make([]byte, g.Bytes)
	}
	after := ""
	err := pages.Read(ctx, f.index, 0, &after, func(page []store.Digest) error {
		for _, digest := range page {
			part, at := g.find(bloom.HashDigest(digest))
			for _, bit := range at {
				memory[part][bit/8] |= 128 >> (bit % 8)
			}
		}
		return renew()
	})
	if err != nil {
		return err
	}
	for part, bits := range memory {
		name := f.part(g, uint64(part))
		_, err := f.client.TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.Set(ctx, name+":more", bits, lease)
			p.BitOpOr(ctx, name, name, name+":more")
			p.Expire(ctx, name, keep) // which BITOP has removed
			p.Del(ctx, name+":more")
			return nil
		})
		if err != nil {
			return fmt.Errorf("fill part %d: %w", part, err)
		}
	}
	return nil
}
