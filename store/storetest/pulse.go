package storetest

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var pulseCases = []Case{{
	Name:  "a pulse answers the number of the one before",
	Why:   "records that a failover lost would go unnoticed, or every start would look like a loss",
	needs: pulser,
	run: func(x *trial) {
		node := store.NewOwner()
		x.pulse(x.app, node, 7, 0)
		x.pulse(x.app, node, 8, 7)
		x.pulse(x.app, node, 12, 8)
		x.pulse(x.app, node, 13, 12)
	},
}, {
	Name:  "every node of every application counts its pulses alone",
	Why:   "the pulses of one node would hide that those of another were lost",
	needs: pulser,
	run: func(x *trial) {
		a, b := store.NewOwner(), store.NewOwner()
		x.pulse(x.app, a, 100, 0)
		x.pulse(x.app, b, 1, 0)
		x.pulse(x.app+":", a, 50, 0)
		x.pulse(x.app, b, 2, 1)
		x.pulse(x.app, a, 101, 100)
		x.pulse(x.app+":", a, 51, 50)
	},
}, {
	Name:  "a pulse is remembered for HeartbeatRetention",
	Why:   "a node that was cut off for a while would report a loss that never happened",
	needs: pulser,
	run: func(x *trial) {
		node := store.NewOwner()
		x.pulse(x.app, node, 1, 0)
		if x.h.FakeTime {
			x.wait(limits.HeartbeatRetention - x.h.Unit)
		}
		x.pulse(x.app, node, 2, 1)
	},
}, {
	Name:  "the same server answers pulses with the same run and counts what it evicts",
	Why:   "every pulse would look like a failover, or an eviction",
	needs: pulser,
	run: func(x *trial) {
		node := store.NewOwner()
		first := x.pulse(x.app, node, 1, 0)
		for number := range int64(3) {
			for part, b := range x.pulse(x.app, node, number+2, number+1) {
				was := first[part]
				if b.Run == "" || b.Run != was.Run || b.Evicted < was.Evicted || was.Evicted < 0 {
					x.failf("pulse: got run %q and %d evicted after %q and %d", b.Run, b.Evicted, was.Run, was.Evicted)
				}
			}
		}
	},
}, {
	Name:  "a pulse tells the time of the store",
	Why:   "if the server's clock is set forward, records end early, and nobody would notice",
	needs: pulser,
	run: func(x *trial) {
		node, from := store.NewOwner(), time.Now()
		first := x.pulse(x.app, node, 1, 0)
		answered := time.Now()
		x.wait(2 * x.h.Unit)
		sent := time.Now()
		for part, b := range x.pulse(x.app, node, 2, 1) {
			passed := b.Time.Sub(first[part].Time)
			if low, high := sent.Sub(answered)-x.slack(), time.Since(from)+x.slack(); passed < low || passed > high {
				x.failf("between two pulses the store's clock went on by %v, want %v to %v", passed, low, high)
			}
		}
	},
}, {
	Name:  "every node of an application is told since when its records are in doubt",
	Why:   "a consumer that starts after a loss would run what the others have finished",
	needs: pulser,
	run: func(x *trial) {
		a := store.Heartbeat{Application: x.app, Node: store.NewOwner(), Number: 1}
		other, stranger := a, a
		other.Node = store.NewOwner()
		stranger.Application += ":"
		x.doubted(a, time.Time{}, time.Time{})
		from := time.Now()
		a.Number, a.LossSuspected = 2, true
		x.ask(a)
		to := time.Now()
		x.wait(2 * x.h.Unit)
		a.Number, a.LossSuspected = 3, false
		x.doubted(a, from, to)
		x.doubted(other, from, to)
		x.doubted(stranger, time.Time{}, time.Time{})
	},
}, {
	Name:  "a later doubt takes the place of an earlier one",
	Why:   "after the second loss, records would be trusted too early",
	needs: pulser,
	run: func(x *trial) {
		p := store.Heartbeat{Application: x.app, Node: store.NewOwner(), Number: 1, LossSuspected: true}
		x.ask(p)
		x.wait(3 * x.h.Unit)
		from := time.Now()
		p.Number = 2
		x.ask(p)
		p.Number, p.LossSuspected = 3, false
		x.doubted(p, from, time.Now())
	},
}, {
	Name:  "an invalid pulse is refused",
	Rule:  7,
	Why:   "nodes without a token would share one number, and hide each other's losses",
	needs: pulser,
	run: func(x *trial) {
		node := store.NewOwner()
		for what, p := range map[string]store.Heartbeat{
			"no application": {Node: node, Number: 1},
			"a zero node":    {Application: x.app, Number: 1},
			"number 0":       {Application: x.app, Node: node},
		} {
			_, err := x.store.(store.Monitor).Heartbeat(x.ctx, p)
			x.wantError("pulse with "+what, err, store.ErrInvalid)
		}
	},
}}

// pulse wants every part to have remembered the number before, and returns the
// beats by part.
func (x *trial) pulse(application string, node store.Owner, number, before int64) map[string]store.HeartbeatReply {
	beats := x.ask(store.Heartbeat{Application: application, Node: node, Number: number})
	for part, b := range beats {
		if b.Before != before {
			x.failf("pulse %d: part %q remembered %d, want %d", number, part, b.Before, before)
		}
	}
	return beats
}

// doubted sends a pulse and wants every part to tell of a doubt that began
// between from and to, or of none if they are zero.
func (x *trial) doubted(p store.Heartbeat, from, to time.Time) {
	sent, least, most := time.Now(), time.Duration(-1), time.Duration(-1)
	beats := x.ask(p)
	if !from.IsZero() {
		least, most = max(0, sent.Sub(to)-x.slack()), time.Since(from)+x.slack()
	}
	for part, b := range beats {
		if b.SinceLossSuspected < least || b.SinceLossSuspected > most {
			x.failf("pulse: part %q tells of a doubt %v ago, want %v to %v", part, b.SinceLossSuspected, least, most)
		}
	}
}

func (x *trial) ask(p store.Heartbeat) map[string]store.HeartbeatReply {
	if x.err != nil {
		return nil
	}
	beats, err := x.store.(store.Monitor).Heartbeat(x.ctx, p)
	if x.failed("pulse", err) {
		return nil
	}
	byPart := map[string]store.HeartbeatReply{}
	for _, b := range beats {
		byPart[b.Part] = b
	}
	if len(beats) == 0 || len(byPart) != len(beats) {
		x.failf("pulse: got %d beats for %d parts", len(beats), len(byPart))
	}
	return byPart
}
