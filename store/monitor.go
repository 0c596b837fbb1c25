package store

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Monitor is the part of a [Store] that saves heartbeats and metadata alongside the records. Heartbeats reveal that the
// server has lost records. Metadata is data such as a consumer's counters or a pause. Neither appears in scans.
type Monitor interface {
	// Heartbeat saves h.Number in every part of the store for an hour, and returns one reply per part, after one
	// round trip. Each node of an application sends its own increasing number. A part that replies with an outdated number
	// has lost the records written since that heartbeat. A delayed heartbeat overwrites the saved number, even a higher
	// one. Parts that did not respond are omitted, and the error explains why.
	//
	// A heartbeat with LossSuspected also records, for 31 days, that the application may have lost records.
	// All nodes of the application see this in their replies.
	//
	// A store that does not detect losses, such as sqlitestore, returns no replies and no error.
	Heartbeat(ctx context.Context, h Heartbeat) ([]HeartbeatReply, error)

	// PutMetadata saves the entries. Each replaces any entry with the same Group and Name. After an error some
	// may have been saved; the call is safe to retry.
	PutMetadata(ctx context.Context, entries []Metadata) error

	// GetMetadata returns the unexpired entries of the groups, in any order. It is read-only.
	// Pass at most 1,000 groups, without duplicates.
	GetMetadata(ctx context.Context, groups []string) ([]Metadata, error)
}

// Heartbeat is a liveness signal that a node sends to its store. All fields except LossSuspected are required.
type Heartbeat struct {
	Application   string
	Node          Owner // uniquely identifies the node
	Number        int64 // at least 1; increases with each of the node's heartbeats
	LossSuspected bool  // records may have been lost just now
}

// Validate returns an error for each missing field. Its errors wrap [ErrInvalid].
func (p Heartbeat) Validate() error {
	var errs []error
	if p.Application == "" {
		errs = append(errs, fmt.Errorf("%w: Heartbeat.Application is empty", ErrInvalid))
	}
	if p.Node.IsZero() {
		errs = append(errs, fmt.Errorf("%w: Heartbeat.Node is zero", ErrInvalid))
	}
	if p.Number < 1 {
		errs = append(errs, fmt.Errorf("%w: Heartbeat.Number is %d, must be at least 1", ErrInvalid, p.Number))
	}
	return errors.Join(errs...)
}

// HeartbeatReply is the response from one part of a store to a [Heartbeat]. Each part, such as a
// master of a Redis cluster, can lose records on its own.
type HeartbeatReply struct {
	Part    string    // identifies the part, even after another server has taken it over
	Server  string    // address of its server, for display; may be ""
	Before  int64     // the number that was saved before; 0: none
	Run     string    // identifies the server's process; changes with a restart or a failover
	Evicted int64     // keys that this process has removed because memory was full
	Time    time.Time // by the store's clock; zero if it could not be read

	// SinceLossSuspected is the time since the application's latest heartbeat with LossSuspected. It is 0 if the current
	// heartbeat has LossSuspected, and -1 if there was no such heartbeat.
	SinceLossSuspected time.Duration
}
