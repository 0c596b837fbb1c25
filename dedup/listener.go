package dedup

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ListenerGuard is for this project's listeners. It adds the methods that they need to a [Guard]. Do not use it in your
// own code: it can change in any release, and so can [Tracker], [Failure] and [PendingEvent].
type ListenerGuard struct{ *Guard }

// Tracker is for a [ListenerGuard]. It receives the events from which a listener maintains counts and lists for
// operators. Its methods must be safe for concurrent use. Only TrackDeadLetter may call the store.
type Tracker interface {
	store.Gauger

	// TrackDelivery receives the same events as an [Observer], along with the key's retention.
	TrackDelivery(e Event, retention time.Duration)

	// TrackFailure is called as soon as a delivery ends unsuccessfully or with a conflict, or an interceptor drops a
	// retry.
	TrackFailure(ctx context.Context, f Failure)

	// TrackDeadLetter is called for each [ListenerGuard.MarkDead] and each successful [ListenerGuard.RecordDead].
	TrackDeadLetter(ctx context.Context, f Failure)

	// TrackHeartbeat is called by [Guard.Watch] when the store responds. loss is the time of the latest loss, or
	// zero. servers maps each part of the store to the ID of its server process.
	TrackHeartbeat(loss time.Time, servers map[string]string)

	// Remedy returns a log hint that explains how to inspect k, or "". If k has no ID, the hint covers all failed
	// messages.
	Remedy(k Key) string
}

// Failure is for a [ListenerGuard]. It describes a failed delivery or a dead letter to a [Tracker].
type Failure struct {
	Key         Key
	Message     uint64
	Fingerprint Fingerprint
	Retention   time.Duration // how long the key stays done or dead; 0 if it is not known
	Result      Result
	Properties  interface{ GetProperty(name string) string }

	// These are set only for TrackFailure.
	AttemptRetention time.Duration
	Final            bool // retrying will not help

	// These are set only for TrackDeadLetter.
	MessageID    string
	Rejected     bool // the delivery had an Err, so its fingerprint may not have been computed
	HasSteps     bool
	StepsUnknown bool // the record could not be read
}

// Track registers t to receive the guard's events. Call it once, before any other method.
func (g ListenerGuard) Track(t Tracker) { g.reporter.tracker = t }

// Node returns the base ID from which the guard derives the owner IDs of its claims.
func (g ListenerGuard) Node() store.Owner { return g.owners.node }

// Longest returns how long the n oldest handlers have been running, indexed by key name.
func (g ListenerGuard) Longest(n int) map[string]time.Duration { return g.scheduler.longest(n) }

// noTracker is the tracker of a guard without a listener.
type noTracker struct{}

func (noTracker) Gauges() []store.Gauge                       { return nil }
func (noTracker) TrackDelivery(Event, time.Duration)          {}
func (noTracker) TrackFailure(context.Context, Failure)       {}
func (noTracker) TrackDeadLetter(context.Context, Failure)    {}
func (noTracker) TrackHeartbeat(time.Time, map[string]string) {}
func (noTracker) Remedy(Key) string                           { return "" }
