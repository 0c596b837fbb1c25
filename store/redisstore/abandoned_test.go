package redisstore_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// commandsOn returns what the server executed on the record of k, in order.
func commandsOn(log []string, k store.Key) string {
	var on []string
	for _, entry := range log {
		if verb, name, _ := strings.Cut(entry, " "); name == recordName(k) {
			on = append(on, verb)
		}
	}
	return strings.Join(on, " ")
}

// abandonedClaim returns a claim that its caller has left on the wire, in a group on
// a frozen connection.
func abandonedClaim(t *testing.T, p *fakeServer, s opened) (store.Key, store.Owner) {
	t.Helper()
	p.freeze(2)
	ended := concurrentClaims(s, 2, 50*time.Millisecond)
	left := ended()[1]
	wantFailure(t, left.err, store.MaybeApplied, "deadline")
	return left.key, left.token
}

func TestAReleaseDoesNotOvertakeItsClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeServer()
		s, _ := ready(t, p, redisstore.Options{})
		k, a := abandonedClaim(t, p, s)
		time.AfterFunc(100*time.Millisecond, p.thaw)
		if err := s.Release(within(t, ample), k, a, false); err != nil {
			t.Errorf("release: %v", err)
		}
		if got := commandsOn(p.took(), k); got != "set script" {
			t.Errorf("the server executed %q, want the claim and then the release", got)
		}
	})
}

func TestReleaseIsSentAfterCanceledClaimReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeServer()
		s, _ := ready(t, p, redisstore.Options{})
		k, a := abandonedClaim(t, p, s)
		start := time.Now()
		err := s.Release(within(t, 50*time.Millisecond), k, a, false)
		wantFailure(t, err, store.MaybeApplied, "deadline")
		if took := time.Since(start); took != 50*time.Millisecond {
			t.Errorf("release: took %v, want 50ms", took)
		}
		p.thaw()
		if err := s.Wait(within(t, ample)); err != nil {
			t.Fatal(err)
		}
		if got := commandsOn(p.took(), k); got != "set script" {
			t.Errorf("the server executed %q, want the claim and then the release", got)
		}
	})
}

func TestAClaimIsNotRepeatedWhileItIsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeServer()
		s, _ := ready(t, p, redisstore.Options{})
		k, a := abandonedClaim(t, p, s)
		_, err := s.Claim(within(t, 50*time.Millisecond), request(k, a))
		wantFailure(t, err, store.MaybeApplied, "deadline")
		time.AfterFunc(100*time.Millisecond, p.thaw)
		claims(t, s, request(k, a), 1) // the puppet's script says so
		if got := commandsOn(p.took(), k); got != "set set script" {
			t.Errorf("the server executed %q, want the claim, its repeat and the repeat's script", got)
		}
	})
}

func TestAClaimThatTimedOutWaitingIsNeverSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeServer()
		s, _ := ready(t, p, redisstore.Options{})
		k, a := abandonedClaim(t, p, s)
		_, err := s.Claim(within(t, 50*time.Millisecond), request(k, a))
		wantFailure(t, err, store.MaybeApplied, "deadline")
		p.thaw()
		if err := s.Wait(within(t, ample)); err != nil {
			t.Fatal(err)
		}
		if got := commandsOn(p.took(), k); got != "set" {
			t.Errorf("the server executed %q, want only the first claim", got)
		}
	})
}

func TestACompleteDoesNotWaitForItsClaimThatWasAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeServer()
		s, _ := ready(t, p, redisstore.Options{})
		k, a := abandonedClaim(t, p, s)
		if _, err := s.Complete(within(t, 50*time.Millisecond), k, a, time.Hour); err != nil {
			t.Errorf("complete: %v", err)
		}
	})
}

func TestOtherOwnersDoNotWaitForAClaimThatWasAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeServer()
		s, _ := ready(t, p, redisstore.Options{})
		k, _ := abandonedClaim(t, p, s)
		start := time.Now()
		_, err := s.Claim(within(t, ample), request(k, store.NewOwner()))
		if took := time.Since(start); err != nil || took > 20*time.Millisecond {
			t.Errorf("claim by another: got %v after %v, want an immediate result", err, took)
		}
	})
}

func TestABatchWaitsForItsClaimsThatWereAbandoned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeServer()
		s, _ := ready(t, p, redisstore.Options{})
		k, a := abandonedClaim(t, p, s)
		requests := append(batch(1), request(k, a))
		s.Store.Claim(within(t, 50*time.Millisecond), requests)
		wantFailure(t, requests[1].Err, store.MaybeApplied, "deadline")
		if requests[0].Result.State != store.Claimed {
			t.Errorf("got %+v for the other claim, want claimed", requests[0])
		}
		if log := p.took(); slices.Contains(log, "script "+recordName(k)) {
			t.Errorf("the server executed %q", log)
		}
	})
}
