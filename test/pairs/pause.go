package pairs

// This file has the dimension "pause". Only the payments are ever paused.

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	pauseTime    = (retries + 2) * retryDelay // would use up all retries of a message
	failedProbes = maxAttempts                // would use up all its attempts
	probeSpacing = 100 * time.Millisecond     // the shortest interval between two probes
)

// triggers are the IDs and keys of the payments whose failures pause the topic. The other messages are too few for it.
var triggers = []string{"T1", "T2", "T3"}

var errBank = errors.New("the bank is down")

// Listener has the methods of a listener that a scenario calls.
type Listener interface {
	Pause(topic string) error
	Resume(topic string) error
	Ready() <-chan struct{}
	Gauges() []store.Gauge
}

func (c testCase) pausesManually() bool { return c.is("pause", "Pause", "by an operator") }

// pauseAfter returns the listener's PauseAfter. Package anylistener has no such option.
func (c testCase) pauseAfter() int {
	if c.is("pause", "PauseAfter") && !c.is("listener", "any client") {
		return len(triggers)
	}
	return 0
}

// startsPaused reports whether the pause comes before the member. It does unless another payment must run first.
func (c testCase) startsPaused() bool {
	retriesFirst := c.is("pause", "by an operator") && c.mixesRetries()
	return c.pausesManually() && len(c.remedies()) == 0 && !c.is("message", "duplicate", "conflicting") && !retriesFirst
}

// reachesHandler reports whether the subject runs, if only as a probe.
func (c testCase) reachesHandler() bool {
	if c.endsAsProbe() {
		c = maps.Clone(c)
		c["pause"] = "none"
	}
	return c.expect().runs > 0
}

// created takes a listener that is about to run.
func (s *scenario) created(l Listener) {
	if s.paused.Load() && s.is("pause", "Pause") {
		if err := l.Pause(s.prefix + payments); err != nil {
			s.t.Error(err)
		}
	}
	s.listener.Store(&l)
}

// awaitListener returns the member's listener as soon as it receives messages.
func (s *scenario) awaitListener() Listener {
	s.await("the start of the member", func() bool { return s.listener.Load() != nil })
	l := *s.listener.Load()
	s.await("Ready", func() bool {
		select {
		case <-l.Ready():
			return true
		default:
			return false
		}
	})
	return l
}

// reportsPause reports whether the listener's gauge says that the payments are paused.
func (s *scenario) reportsPause() bool {
	l := s.listener.Load()
	return l != nil && slices.ContainsFunc((*l).Gauges(), func(g store.Gauge) bool {
		return g.Name == "paused" && g.Topic == s.prefix+payments && g.Value == 1
	})
}

// pause pauses the payments, unless they are paused. If a member is running, it waits until that has obeyed.
func (s *scenario) pause() {
	if s.paused.Load() {
		return
	}
	running := s.member != nil
	if s.is("pause", "by an operator") {
		s.savePause(time.Hour)
	} else if running {
		must(s.t, s.awaitListener().Pause(s.prefix+payments))
	}
	if running {
		s.await("the pause", s.reportsPause)
	}
	s.paused.Store(true)
}

func (s *scenario) resume() {
	s.paused.Store(false)
	if s.is("pause", "by an operator") {
		s.savePause(0)
		return
	}
	must(s.t, s.awaitListener().Resume(s.prefix+payments))
}

func (s *scenario) savePause(d time.Duration) {
	p := status.Pause{Topic: s.prefix + payments, ID: store.NewOwner().String(), By: "ann", Reason: "a test", For: d}
	must(s.t, s.records.PutMetadata(s.t.Context(), []store.Metadata{p.Metadata(status.GroupName{Name: s.group})}))
}

// stayPaused gives the listener time to break the pause, which checkNotPaused would notice.
func (s *scenario) stayPaused() {
	s.awaitListener()
	time.Sleep(pauseTime)
	if !s.reportsPause() {
		s.t.Error("rule 5: the gauge does not show the pause")
	}
}

func (s *scenario) checkNotPaused(event, topic string) {
	if s.paused.Load() && strings.HasSuffix(topic, payments) {
		s.t.Errorf("rule 3: %s during the pause", event)
	}
}

// sendDuringPause returns when the payments have waited and may run. All rules then apply as if there was no pause.
func (s *scenario) sendDuringPause(messages []message) {
	s.pause()
	s.send(messages...)
	if s.is("topics", "two") && !s.is("listener", "any client") { // That client has one goroutine for both topics.
		s.awaitDone(refund)
	}
	s.stayPaused()
	s.startOutage()
	s.resume()
}

// sendAsProbes lets the topic pause itself before it sends the messages. The bank returns when the subject has ended,
// or has failed as a probe several times. The subject must then have all its retries and attempts left.
func (s *scenario) sendAsProbes(messages []message) {
	s.bankDown.Store(true)
	var failing []message
	for _, id := range triggers {
		failing = append(failing, order(payments, id, id))
	}
	s.send(failing...)
	s.await("the automatic pause", s.reportsPause)
	s.startOutage()
	s.send(messages...)
	s.await("the probes of the subject", func() bool {
		return s.count(failed+subject) >= failedProbes || s.count(finished+subject) > 0 || s.isDead(subject)
	})
	s.bankDown.Store(false)
	for _, id := range triggers { // One of them may have used up its attempts before the pause.
		s.await("rule 1: the end of "+id, func() bool { return s.count(finished+id) > 0 || s.isDead(id) })
	}
}

// callBank fails a payment while the bank is down. The subject fails as a probe even afterwards, so that its other runs
// are exactly those without a pause. It has its effect first, like a charge that times out.
func (s *scenario) callBank(ctx context.Context, tx *sql.Tx, id string) error {
	if id != subject {
		if s.bankDown.Load() {
			return errBank
		}
		return nil
	}
	if !s.reportsPause() {
		return nil
	}
	if ctx.Value(inBatchTx{}) == nil {
		s.record(probes + subject)
	}
	return cmp.Or(s.work(ctx, tx), errBank)
}

func (s *scenario) checkProbes() {
	if s.pauseAfter() == 0 || s.unprotected() {
		return
	}
	switch got := s.count(probes + subject); {
	case !s.reachesHandler() && got > 0:
		s.t.Errorf("rule 2: %d probes, want none, because the subject must not run", got)
	case s.reachesHandler() && s.endsAsProbe() && got != 1:
		s.t.Errorf("rule 2: %d probes, want one", got)
	}
	if s.reportsPause() {
		s.t.Error("rule 1: the topic is still paused after a success")
	}
}
