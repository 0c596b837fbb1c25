// Package lossdetector finds out from the answers to pulses whether a store has lost records. Use
// this when you change that. It has no clock, no goroutine and no I/O.
package lossdetector

import (
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Vitals are the latest answers of each part of a store. The zero Vitals has none.
type Vitals map[string]*vital

// Loss is what a part of the store has lost, or may have. Its fields are those of dedup.Loss,
// where they are explained.
type Loss struct {
	Part     string
	Server   string
	Missing  int64
	Replaced bool
	Evicted  int64
	Jump     time.Duration
}

type vital struct {
	store.HeartbeatReply
	number         int64 // of the pulse that was answered
	sent, answered time.Duration
	open           []int64 // numbers without an answer, which may arrive late
}

// Checkup is one pulse and its answers.
type Checkup struct {
	Number         int64
	Beats          []store.HeartbeatReply
	Complete       bool          // all parts have answered
	Sent, Answered time.Duration // by the caller's monotonic clock
}

const (
	// clockTolerance is what a clock may be off between two pulses. A server's
	// own is corrected in smaller steps.
	clockTolerance = time.Second
	// maxOpen is how many pulses may be on their way for longer than a call.
	maxOpen = 1000
)

// Judge compares the answers with those before, which they replace. A part that
// answers for the first time has nothing to be compared with.
func (v *Vitals) Judge(c Checkup) (found []Loss) {
	before, now := *v, Vitals{}
	for _, b := range c.Beats {
		was := before[b.Part]
		next := &vital{HeartbeatReply: b, number: c.Number, sent: c.Sent, answered: c.Answered}
		if was != nil {
			next.open = was.open
			if l, lost := was.compare(b, c, before.moved(was, b, c)); lost {
				found = append(found, l)
			}
		}
		now[b.Part] = next
	}
	for part, was := range before {
		if now[part] == nil && !c.Complete {
			was.open = append(was.open, c.Number)
			was.open = was.open[max(0, len(was.open)-maxOpen):]
			now[part] = was
		}
	}
	*v = now
	return found
}

// moved reports whether the part went to another server of a cluster with all
// that it had: the old one is still there, or the new one was there before.
func (v Vitals) moved(was *vital, b store.HeartbeatReply, c Checkup) bool {
	for _, other := range c.Beats {
		if other.Run == was.Run {
			return true
		}
	}
	for _, other := range v {
		if other.Run == b.Run {
			return true
		}
	}
	return false
}

// compare tells what a part has lost since it answered last.
func (was *vital) compare(b store.HeartbeatReply, c Checkup, moved bool) (l Loss, lost bool) {
	l = Loss{Part: b.Part, Server: b.Server}
	same := b.Run == was.Run
	if b.Before < was.number && !was.late(b.Before) && !was.outlived(b, c) {
		l.Missing = was.number - b.Before
	}
	l.Replaced = !same && !moved
	if same && b.Evicted > was.Evicted {
		l.Evicted = b.Evicted - was.Evicted
	}
	if same || !moved {
		l.Jump = was.jump(b, c)
	}
	return l, l.Missing > 0 || l.Replaced || l.Evicted > 0 || l.Jump != 0
}

// late reports whether number is that of a pulse that was given up and arrived
// behind a later one.
func (was *vital) late(number int64) bool {
	return slices.Contains(was.open, number)
}

// outlived reports whether the store may have forgotten the number by itself: by
// its own clock or by ours. They differ when one was set, or a machine slept.
func (was *vital) outlived(b store.HeartbeatReply, c Checkup) bool {
	return max(c.Answered-was.sent, b.Time.Sub(was.Time)) >= limits.HeartbeatRetention
}

// jump is by how much the store's clock went on beyond what it can have, or fell
// short of what it must, between two of its answers; 0 within the tolerance.
func (was *vital) jump(b store.HeartbeatReply, c Checkup) time.Duration {
	passed, least, most := b.Time.Sub(was.Time), c.Sent-was.answered, c.Answered-was.sent
	switch {
	case passed > most+clockTolerance:
		return passed - most
	case passed < least-clockTolerance:
		return passed - least
	}
	return 0
}
