package pause

import "time"

const (
	// idleCheck is how often an automatic pause is checked for being idle.
	idleCheck = 5 * time.Second
	// idleMargin is how much longer than the longest delay of a retry an idle pause lasts.
	idleMargin = 5 * time.Minute
)

// idler knows whether an automatic pause is idle, which means that nothing fails or hangs. An idle pause is not
// reported, and does not count toward the safe limit. It still admits only probes, because the service may still be
// down while no retry is due.
type idler struct {
	busyUntil time.Time
	running   int       // the probes that have not returned
	lastStart time.Time // of a probe
	idleSince time.Time
	spent     time.Duration // of the safe limit, before the pause became idle
}

// keepBusy keeps the pause from becoming idle for delay plus quietTime.
func (i *idler) keepBusy(delay time.Duration) {
	if until := time.Now().Add(delay + quietTime); until.After(i.busyUntil) {
		i.busyUntil = until
	}
}

// checkIdle makes an automatic pause idle or busy, or ends it if no retry can be left. The caller holds mu.
func (s *Topics) checkIdle(t *topic) {
	now := time.Now()
	hangs := t.running > 0 && now.Sub(t.lastStart) >= slowProbe/2
	if hangs || (t.manual() && !t.idle) { // No probe can fail during a manual pause.
		t.keepBusy(0)
	}
	switch idle := !now.Before(t.busyUntil); {
	case idle && !t.idle:
		t.idle = true
		t.idleSince = now
		t.spent = now.Sub(t.since)
		s.ended(t, "no message has failed for a minute; one failure pauses it again")
	case !idle && t.idle:
		t.idle = false
		s.began(t, now.Add(-t.spent), "cause", "PauseAfter, because a probe has failed or is slow")
	case idle && t.running == 0 && now.Sub(t.idleSince) >= s.options.LongestDelay(t.name)+idleMargin:
		t.automatic = false
	}
}
