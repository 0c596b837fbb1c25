package protocol

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// A simulation is worth as much as its fake store is like a real one.
func TestFakeStoreMatchesMemstore(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t, seed)
			for range 100 {
				p.step(t)
			}
		})
	}
}

// pair is the fake store and the shipped one, with one key and a few tokens.
type pair struct {
	s       *sim
	key     *simKey
	shipped contract.SingleCaller
	tokens  [5]store.Owner
}

func newPair(t *testing.T, seed uint64) *pair {
	shipped, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	p := &pair{s: newSim(seed, simBug{}, nil), key: &simKey{}, shipped: contract.Single(shipped)}
	for i := range p.tokens {
		p.tokens[i] = store.NewOwner().For(uint64(i % 3))
	}
	return p
}

// step does the same to both, after some time.
func (p *pair) step(t *testing.T) {
	s := p.s
	ctx := t.Context()
	wait := s.upTo(2 * time.Second)
	if s.chance(2) {
		wait = s.upTo(30 * time.Hour)
	}
	wait = wait.Truncate(time.Millisecond) // as a store measures
	time.Sleep(wait)
	s.now += wait
	n := 1 + s.rng.IntN(len(p.tokens)-1)
	k := store.Key{Application: "a", Topic: "t", ID: "1"}
	token := p.tokens[n]
	ran := s.chance(50)
	var got, want any
	var gotErr, wantErr error
	switch s.rng.IntN(10) {
	case 0:
		got = s.store.complete(p.key, n)
		want, wantErr = p.shipped.Complete(ctx, k, token, simRetention)
	case 1:
		gotErr = s.store.markDead(p.key, n)
		wantErr = p.shipped.DeadLetter(ctx, k, token, simRetention)
	case 2, 3:
		gotErr = s.store.release(p.key, n, ran)
		wantErr = p.shipped.Release(ctx, k, token, ran)
	case 4, 5:
		gotErr = s.store.renew(p.key, n)
		wantErr = p.shipped.Renew(ctx, k, token)
	default:
		lease := s.between(time.Second, 5*time.Second)
		attemptRetention := s.between(time.Second, time.Hour)
		c := simClaim{n, n % 3, lease.Truncate(time.Millisecond), attemptRetention.Truncate(time.Millisecond), s.chance(30)}
		got, gotErr = s.store.claim(p.key, c)
		want, wantErr = p.shipped.Claim(ctx, store.Claim{
			Key: k, Owner: token, Lease: c.lease, AttemptRetention: c.attemptRetention, NoTakeOver: c.noTakeOver,
		})
	}
	if got != want || gotErr != wantErr {
		t.Fatalf("the fake returned %+v, %v; memstore %+v, %v", got, gotErr, want, wantErr)
	}
}
