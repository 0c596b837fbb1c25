package store

import (
	"context"
	"time"
)

// Single calls a [Store] for one key at a time. Make one with [One]. Each method allocates;
// whoever calls often keeps slices of its own.
type Single struct{ store Store }

// One returns the methods of s for a single key, for tests and tools.
func One(s Store) Single { return Single{s} }

// Claim asks for the right to run c.Key.
func (o Single) Claim(ctx context.Context, c Claim) (ClaimResult, error) {
	claims := []Claim{c}
	o.store.Claim(ctx, claims)
	return claims[0].Result, claims[0].Err
}

// Complete records that k is done, for keep.
func (o Single) Complete(ctx context.Context, k Key, t Owner, keep time.Duration) (CompleteResult, error) {
	return o.settle(ctx, Settlement{Key: k, Owner: t, End: Complete, Retention: keep})
}

// Release gives the claim back. ran tells whether its callback was started.
func (o Single) Release(ctx context.Context, k Key, t Owner, ran bool) error {
	_, err := o.settle(ctx, Settlement{Key: k, Owner: t, End: Release, Ran: ran})
	return err
}

// DeadLetter refuses claims for the message of t, for keep.
func (o Single) DeadLetter(ctx context.Context, k Key, t Owner, keep time.Duration) error {
	_, err := o.settle(ctx, Settlement{Key: k, Owner: t, End: DeadLetter, Retention: keep})
	return err
}

func (o Single) settle(ctx context.Context, s Settlement) (CompleteResult, error) {
	settlements := []Settlement{s}
	o.store.Settle(ctx, settlements)
	return settlements[0].Result, settlements[0].Err
}

// Renew restarts the lease of a claim.
func (o Single) Renew(ctx context.Context, k Key, t Owner) error {
	renewals := []Renewal{{Key: k, Owner: t}}
	o.store.Renew(ctx, renewals)
	return renewals[0].Err
}

// FencingToken returns a higher number than every one before for k.
func (o Single) FencingToken(ctx context.Context, k Key, t Owner) (int64, error) {
	return o.store.FencingToken(ctx, k, t)
}
