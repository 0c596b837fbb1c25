package redisstore

import "testing"

func TestAReleaseWaitsForEveryAbandonedTryOfItsClaim(t *testing.T) {
	t.Parallel()
	var claims abandonedClaims
	id := claimID{"name", "owner"}
	release := &call{script: releaseScript, name: id.name, owner: id.owner}
	claims.add(id)
	claims.add(id)
	claims.finish(id)
	if claims.blocking(release) == nil {
		t.Fatal("the release may overtake the second try")
	}
	claims.finish(id)
	if err := claims.wait(t.Context(), release); err != nil || len(claims.byID) != 0 || claims.count.Load() != 0 {
		t.Errorf("got %v, %v and a count of %d, want nothing left", err, claims.byID, claims.count.Load())
	}
}
