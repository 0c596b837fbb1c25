package dedup

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Tracker gets the events from which a listener keeps counts and lists for operators; see [Guard.Track]. Its methods
// must be safe for concurrent use. Only TrackDeadLetter may call the store.
type Tracker interface {
	store.Gauger

	// TrackDelivery gets each event that an [Observer] gets, with the retention of its key.
	TrackDelivery(e Event, retention time.Duration)

	// TrackFailure gets a delivery that has not finished its message, is a conflict, or is a retry that an interceptor
	// has dropped. It is called as soon as the delivery has ended.
	TrackFailure(ctx context.Context, f Failure)

	// TrackDeadLetter gets the message of each [Guard.MarkDead] and of each successful [Guard.RecordDead].
	TrackDeadLetter(ctx context.Context, f Failure)

	// TrackHeartbeat is called by [Guard.Watch] when the store has answered. loss is the time of the latest loss, or
	// zero. servers has the ID of the server process of each part of the store.
	TrackHeartbeat(loss time.Time, servers map[string]string)

	// Remedy tells the reader of the log how to look into a key, or into all failed messages if k has no ID. It may
	// return "".
	Remedy(k Key) string
}

// Failure describes a failed delivery or a dead letter to a [Tracker].
type Failure struct {
	Key         Key
	Message     uint64
	Fingerprint Fingerprint
	Retention   time.Duration // how long the key stays done or dead; 0 if it is not known
	Result      Result

	// These are set only for TrackFailure.
	AttemptRetention time.Duration
	Final            bool // no retry can help

	// These are set only for TrackDeadLetter.
	MessageID    string
	Refused      bool // the delivery had an Err, so its fingerprint may not have been computed
	HasSteps     bool
	StepsUnknown bool // the record could not be read
}

// Track makes the guard tell t about its work. Call it once, before any other method.
func (g *Guard) Track(t Tracker) { g.reporter.tracker = t }

// Node returns the owner ID from which the guard derives those of its claims.
func (g *Guard) Node() store.Owner { return g.owners.node }

// Longest returns how long the n oldest handlers have been running, by the name of their key.
func (g *Guard) Longest(n int) map[string]time.Duration { return g.scheduler.longest(n) }

// noTracker is the tracker of a guard without a listener.
type noTracker struct{}

func (noTracker) Gauges() []store.Gauge                       { return nil }
func (noTracker) TrackDelivery(Event, time.Duration)          {}
func (noTracker) TrackFailure(context.Context, Failure)       {}
func (noTracker) TrackDeadLetter(context.Context, Failure)    {}
func (noTracker) TrackHeartbeat(time.Time, map[string]string) {}
func (noTracker) Remedy(Key) string                           { return "" }
