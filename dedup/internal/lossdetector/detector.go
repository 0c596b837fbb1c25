// Package lossdetector detects whether a store has lost records. A [Probe] sends numbered heartbeats and compares each
// reply with the previous one, and a [Detector] keeps track of what its probes found. No goroutines are started.
package lossdetector

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ErrNoHeartbeats is returned when the store does not support heartbeats, so losses cannot be detected.
var ErrNoHeartbeats = errors.New("lossdetector: store does not support heartbeats")

// A Loss reports that part of the store has lost records, or may have. It has the same fields as dedup.Loss, which
// documents them.
type Loss struct {
	Part     string
	Server   string
	Missing  int64
	Replaced bool
	Evicted  int64
	Jump     time.Duration
}

// Harmless reports whether the only finding is a server clock that was set back. Records then live longer than
// they should, but none is lost.
func (l Loss) Harmless() bool { return l.Missing == 0 && !l.Replaced && l.Evicted == 0 && l.Jump < 0 }

// Detector tracks the losses of one store. The zero value is ready to use. It is safe for concurrent use.
type Detector struct {
	count       atomic.Int64
	latest      atomic.Pointer[timedLoss]
	suspectedAt atomic.Pointer[time.Time] // records written before this time may be lost; nil if none may be
}

type timedLoss struct {
	Loss
	at time.Time
}

// Count returns how many losses this process has detected, excluding harmless ones.
func (d *Detector) Count() int64 { return d.count.Load() }

// Latest returns the latest loss if this process found it within the given time.
func (d *Detector) Latest(within time.Duration) (Loss, bool) {
	if l := d.latest.Load(); l != nil && time.Since(l.at) < within {
		return l.Loss, true
	}
	return Loss{}, false
}

// SinceSuspected returns how long ago any process of the application last found a loss, and false if none has.
func (d *Detector) SinceSuspected() (time.Duration, bool) {
	if at := d.suspectedAt.Load(); at != nil {
		return time.Since(*at), true
	}
	return 0, false
}

func (d *Detector) suspect(at time.Time) {
	if before := d.suspectedAt.Load(); before == nil || before.Before(at) {
		d.suspectedAt.Store(&at)
	}
}

// Probe sends the heartbeats of one process. It is not safe for concurrent use.
type Probe struct {
	detector  *Detector
	monitor   store.Monitor
	heartbeat store.Heartbeat
	history   history
}

// NewProbe returns a probe that sends heartbeats to m and reports its findings to d.
func (d *Detector) NewProbe(m store.Monitor, application string) *Probe {
	return &Probe{detector: d, monitor: m, heartbeat: store.Heartbeat{Application: application, Node: store.NewOwner()}}
}

// Check sends one heartbeat and returns the losses that the replies reveal. If only some parts of the store
// respond, it returns their losses together with the error.
func (p *Probe) Check(ctx context.Context) ([]Loss, error) {
	p.heartbeat.Number++
	sent := time.Now()
	replies, err := p.monitor.Heartbeat(ctx, p.heartbeat)
	now := time.Now()
	if err == nil && len(replies) == 0 {
		return nil, ErrNoHeartbeats
	}
	if err == nil {
		p.heartbeat.LossSuspected = false // every part of the store has saved the flag now
	}
	for _, reply := range replies {
		if reply.SinceLossSuspected >= 0 {
			p.detector.suspect(now.Add(-reply.SinceLossSuspected))
		}
	}
	losses := p.history.update(round{p.heartbeat.Number, sent, now}, replies, err == nil)
	for _, l := range losses {
		p.detector.latest.Store(&timedLoss{l, now})
		if !l.Harmless() {
			p.detector.count.Add(1)
			p.detector.suspect(now)
			p.heartbeat.LossSuspected = true
		}
	}
	return losses, err
}

// LatestTime returns the latest time that a server's clock can show now, unless it has jumped since its last reply.
// It returns zero if no reply had a time.
func (p *Probe) LatestTime() (latest time.Time) {
	for _, s := range p.history {
		if now := s.Time.Add(time.Since(s.sent) + clockTolerance); !s.Time.IsZero() && now.After(latest) {
			latest = now
		}
	}
	return latest
}

// Servers returns the server process ID for each part of the store. It omits servers that are known only by
// their address, because another consumer may use another address for the same server.
func (p *Probe) Servers() map[string]string {
	byPart := map[string]string{}
	for part, latest := range p.history {
		if latest.Run != latest.Server {
			byPart[part] = latest.Run
		}
	}
	return byPart
}
