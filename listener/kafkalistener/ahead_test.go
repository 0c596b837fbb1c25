package kafkalistener

import (
	"testing"
	"testing/synctest"
)

// The next member must not find the keys of a revoked partition busy, whether their claims have returned or not.
func TestRevokedPartitionIsIdleAfterEarlyClaimsAreReleased(t *testing.T) {
	for name, respondedFirst := range map[string]bool{"returned": true, "in flight": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScheduler(Options{Parallel: 2}, neverPaused)
				s.assign(nil, map[string][]int32{"orders": {0}})
				s.ready.push(&item{partition: s.partitions[topicPartition{"orders", 0}]})
				s.ahead++
				items := []*item{s.popReady()}
				released := make(chan bool)
				respond := func() { s.addClaimed(items, func() { <-released }) }
				if respondedFirst {
					respond()
				}
				idle := s.drop(map[string][]int32{"orders": {0}})[0].idle
				if !respondedFirst {
					respond()
				}
				synctest.Wait()
				select {
				case <-idle:
					t.Fatal("the partition is idle before its claim is released")
				case released <- true:
				}
				<-idle
				if s.ahead != 0 || len(s.claimed) != 0 {
					t.Errorf("got %d items ahead and %d claimed, want none", s.ahead, len(s.claimed))
				}
			})
		})
	}
}
