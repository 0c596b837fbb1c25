package store

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// How long a [Pulser] remembers pulses.
const (
	HeartbeatRetention     = time.Hour           // the number of a node
	SuspectedLossRetention = 31 * 24 * time.Hour // the news that an application may have lost records
)

// Pulser is a Store that helps to find out whether its server has lost records.
// Each node sends a rising number. If the store remembers an older number than the
// latest, it has lost the records that were written in between.
type Pulser interface {
	// Heartbeat saves p.Number in every part of the store for HeartbeatRetention, and returns
	// one HeartbeatReply per part, after one round trip. Each application and node has a
	// number of its own. A number that arrives late replaces a higher one. Parts
	// that did not answer are left out, and the error tells why.
	//
	// A pulse with LossSuspected also saves, for SuspectedLossRetention, that the application may have
	// lost records. All its nodes see this in their beats.
	Heartbeat(ctx context.Context, p Heartbeat) ([]HeartbeatReply, error)
}

// Heartbeat is a sign of life that a node sends to its store. All fields but the last
// are required.
type Heartbeat struct {
	Application   string
	Node          Owner // names the node; no other node may use it
	Number        int64 // 1 or more, higher with each pulse of the node
	LossSuspected bool  // records may have been lost just now
}

// Validate reports every field that is missing. Its errors wrap [ErrInvalid].
func (p Heartbeat) Validate() error {
	var errs []error
	if p.Application == "" {
		errs = append(errs, fmt.Errorf("%w: Heartbeat.Application is empty", ErrInvalid))
	}
	if p.Node.IsZero() {
		errs = append(errs, fmt.Errorf("%w: Heartbeat.Node is zero", ErrInvalid))
	}
	if p.Number < 1 {
		errs = append(errs, fmt.Errorf("%w: Heartbeat.Number is %d, want 1 or more", ErrInvalid, p.Number))
	}
	return errors.Join(errs...)
}

// HeartbeatReply is the answer of one part of a store to a [Heartbeat]. Each part, such as a
// master of a Redis cluster, can lose records on its own.
type HeartbeatReply struct {
	Part    string    // names the part, even after another server has taken it over
	Server  string    // address of its server, for people to read; may be ""
	Before  int64     // the number that was saved before; 0: none
	Run     string    // names the server's process; changes with a restart or a failover
	Evicted int64     // keys that this process has removed because memory was full
	Time    time.Time // by the store's clock

	// SinceLossSuspected is the time since the application's latest pulse with LossSuspected: 0 for
	// this one, and -1 if there was none.
	SinceLossSuspected time.Duration
}
