package listener

import (
	"slices"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
)

// chainsPerSecond is less than elsewhere: each is two transactions and a message
// between them.
const chainsPerSecond = 60

// The same chaos is applied to a chain: consumers book orders in transactions, hand them
// over to a second step by transactional messages, and ship them there. Every
// process does both, and responds to the broker's check-backs for messages whose sender has died. No table has an
// index that would prevent a second row.
func TestAChainUnderChaosBooksAndShipsEachOrderOnce(t *testing.T) {
	tier.Require(t, tier.Long)
	d := soakTime(shortChaos, 3*time.Minute)
	s := newFaultEnv(t, realBroker, chaosQueues)
	c := newChaos(s, "MySQL")
	s.Transact = true
	s.Next = s.Topic + "-next"
	s.createTopic(s.Next, chaosQueues)
	s.createGroup(s.Group + "-next")
	first := openChaosShop(t, c.server.Addr(), bookShop())
	second := openChaosShop(t, c.server.Addr(), shipShop())
	seed := c.run(s, d, chainsPerSecond)
	j := newChainChecker()
	c.finish(j.read, func() bool {
		return first.booked() >= j.known && second.booked() >= j.known && j.settled()
	})
	c.wantAllAccounted(s, s.Group, s.Topic)
	c.wantAllAccounted(s, s.Group+"-next", s.Next)

	booked, wrongBooked := first.audit(j.checker, s.Group)
	shipped, wrongShipped := second.audit(j.checker, s.Group+"-next")
	j.compare(first.bookings(), second.bookings())
	t.Logf("figure: chain store=MySQL seconds=%.0f seed=%d messages=%d keys=%d kills=%d pauses=%d restarts=%d hangs=%d "+
		"cuts=%d joins=%d leaves=%d runs=%d runs_failed=%d runs_killed=%d skipped=%d deferred=%d dead=%d %v",
		d.Seconds(), seed, j.messages, j.known, j.kills, j.pauses, j.restarts, j.hangs, j.cuts, j.joins, j.leaves,
		j.runs, j.failed, j.cutShort, j.skipped, j.deferred, s.dead(), j.chainFigures)
	t.Logf("figure: chain step=book %v", booked)
	t.Logf("figure: chain step=ship %v", shipped)
	for _, floor := range append(j.figures.missing(d, chainsPerSecond), j.chainFigures.missing()...) {
		t.Error(floor)
	}
	if want := (books{orders: j.known, sold: j.known, done: j.known}); booked != want || shipped != want {
		t.Errorf("got  %v when booked\nand  %v when shipped\nwant %v", booked, shipped, want)
	}
	if j.strays+j.unbooked > 0 {
		t.Errorf("got %d messages and %d shipments without their bookings, want none", j.strays, j.unbooked)
	}
	for _, n := range slices.Concat(wrongBooked, wrongShipped, j.wrong) {
		t.Errorf("%s\n%s", n.key, c.explain(n))
	}
}
