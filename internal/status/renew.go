package status

import (
	"context"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// renewAhead is how long before its entry expires an open dead letter is renewed. Consumers can be down for that long.
const renewAhead = DeadLetterRetention / 2

// renew saves a copy of the entries of old open dead letters. Their states must have just been read.
//
// It writes no note, so a message that is closed meanwhile stays closed. That note outlives the copy, because
// NoteRetention is longer than DeadLetterRetention. For the same reason, a copy must not wait in a writer's queue.
func renew(ctx context.Context, m store.Monitor, entries []Failure) error {
	if !slices.ContainsFunc(entries, func(e Failure) bool { return needsRenewal(&e, 0) }) {
		return nil
	}
	q := newQueue(m)
	list := newSlots(q)
	for _, e := range entries {
		if needsRenewal(&e, day) { // Renewing the next day's entries too keeps the number of pages low.
			list.addRenewal(e)
		}
	}
	return q.send(ctx, inventorySection)
}

// needsRenewal reports whether e is an open dead letter whose entry reaches the second half of its life within d.
func needsRenewal(e *Failure, d time.Duration) bool {
	return e.OpenDeadLetter() && time.Until(e.Expires)-d < min(renewAhead, time.Since(e.Died))
}
