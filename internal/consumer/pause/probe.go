package pause

import (
	"crypto/rand"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Probes come quickly at first, because a few bad messages look like an outage. The interval is then a share of the
// time since the pause began: about 60 probes fit into the first 15 seconds, and 130 into 200 seconds.
const (
	minInterval   = 100 * time.Millisecond
	maxInterval   = 4 * time.Second
	intervalShare = 20

	// headStart is how much earlier a message that has not been tried may take a probe than one that has.
	headStart = 250 * time.Millisecond
	// slowProbe is how long a probe that has not returned holds up the next one.
	slowProbe = 30 * time.Second
)

// idLength is the length of an automatic pause's ID. It is short, so that a forced resume can list over 1,000.
const idLength = 8

// prober is the state of a topic's automatic pause.
type prober struct {
	failed map[store.Key]bool // the keys that have failed in a row
	gaveUp bool               // giveUp has ended a pause, and no message has succeeded since

	automaticID string // see status.PausedTopic
	answered    int    // how many untried messages in a row have succeeded or failed permanently in this pause
	began       time.Time
	nextProbe   time.Time
}

func (p *prober) probeDue(tried bool) time.Time {
	if tried {
		return p.nextProbe.Add(headStart)
	}
	return p.nextProbe
}

// isWatched reports whether a success would change the state of the topic.
func (t *topic) isWatched() bool { return t.automatic || t.gaveUp || len(t.failed) > 0 }

// Admit reports whether a message of a topic may be delivered now, and whether it is a probe. tried says that the
// message has been delivered before. Pass the result of the delivery to Record.
func (s *Topics) Admit(name string, tried bool) (admitted, probe bool) {
	if !s.IsPaused(name) {
		return true, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.byName[name]
	now := time.Now()
	switch {
	case !t.any():
		return true, false
	case t.manual() || now.Before(t.probeDue(tried)):
		return false, false
	}
	t.nextProbe = now.Add(slowProbe)
	return true, true
}

// MayStart reports whether the handler of an admitted message may still start. The message may have waited for its key,
// the store or the rest of its batch.
func (s *Topics) MayStart(name string, probe bool) bool {
	c := s.causesOf(name)
	return !c.manual() && (probe || !c.automatic)
}

// Result is what a delivery says about the services that the handler needs.
type Result uint8

// The results of a delivery.
const (
	Succeeded Result = iota + 1
	Answered         // The handler returned a permanent error.
	Failed           // The handler or the Verifier failed, and the store is not the reason.
	Finished         // It says nothing, and the message is finished, such as a duplicate.
	Unknown          // It says nothing, and the message is not finished, such as after an error of the store.
)

// Record notes the result of an admitted message, which may pause or resume its topic. Call it only if Options.After is
// set. tried and probe are those of Admit, and cause is the class of a failure, for the log.
func (s *Topics) Record(k store.Key, r Result, tried, probe bool, cause string) {
	if r != Failed && !probe && s.watched.Load() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.topic(k.Topic)
	defer s.countWatched(t, t.isWatched())
	switch {
	case t.automatic:
		s.recordInPause(t, r, tried, probe)
	case r == Succeeded || r == Answered:
		t.failed = nil
		t.gaveUp = t.gaveUp && r != Succeeded
	case r == Failed && !t.gaveUp:
		s.countFailure(t, k, cause)
	}
}

// recordInPause is Record during an automatic pause. One untried message that succeeds does not resume the topic,
// because it may not need the service that is down. A retry that fails does not reset t.answered, because it may
// always fail.
func (s *Topics) recordInPause(t *topic, r Result, tried, probe bool) {
	answered := r == Succeeded || r == Answered
	immediately := answered || r == Finished
	switch {
	case answered:
		t.answered++
	case r == Failed && !tried:
		immediately = t.answered > 0 // The service may be back, and only unreliable.
		t.answered = 0
	}
	switch {
	case answered && (tried || t.answered >= s.options.After):
		t.automatic = false
		s.ended(t, "a retry, or PauseAfter new messages in a row, have succeeded or failed permanently")
		s.update(t)
	case probe:
		s.scheduleProbe(t, immediately)
	}
}

func (s *Topics) countWatched(t *topic, before bool) {
	switch after := t.isWatched(); {
	case after && !before:
		s.watched.Add(1)
	case before && !after:
		s.watched.Add(-1)
	}
}

func (s *Topics) countFailure(t *topic, k store.Key, cause string) {
	if t.failed == nil {
		t.failed = map[store.Key]bool{}
	}
	t.failed[k] = true
	if len(t.failed) < s.options.After {
		return
	}
	t.failed = nil
	t.automatic = true
	t.automaticID = rand.Text()[:idLength]
	t.answered = 0
	t.began = time.Now()
	s.began(t, t.began, "cause", "PauseAfter", "failures", s.options.After, "error", cause)
	s.scheduleProbe(t, false)
	s.update(t)
}

func (s *Topics) scheduleProbe(t *topic, immediately bool) {
	t.nextProbe = time.Now()
	if !immediately {
		t.nextProbe = t.nextProbe.Add(min(max(time.Since(t.began)/intervalShare, minInterval), maxInterval))
	}
	s.wake()
}

// giveUp ends an automatic pause although its messages still fail. The caller holds mu, and calls update next.
func (s *Topics) giveUp(t *topic, level slog.Level, why string, attributes ...any) {
	t.automatic = false
	t.gaveUp = true
	s.logf(level, t, why+", so failing messages use up their retries again; the topic cannot pause itself until a "+
		"message has succeeded", attributes...)
}
