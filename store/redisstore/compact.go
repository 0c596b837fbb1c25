package redisstore

import (
	"context"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
)

// With compact records, a key has two places in Redis: its full record, and its digest in a bucket. The calls that read
// or write the digest are attached to the call for the full record, and are sent just before it in the same pipeline.
// No command has two keys, because a cluster refuses those while it moves a slot.

// doWithDigests is [Store.do] for calls whose result may depend on a compact record.
func (s *Store) doWithDigests(ctx context.Context, calls []*call) {
	if s.compat {
		s.do(ctx, calls)
		return
	}
	writes := s.attachWrites(ctx, batcher.Filter(calls, func(c *call) bool { return c.retention > 0 }))
	for _, c := range calls {
		if c.script != claimScript && c.script != getScript {
			continue
		}
		cached, _ := s.markerFor(c.name)
		c.marker = cached.Load()
		if c.marker != nil {
			s.attachReads(ctx, c, noLayout)
		}
	}
	s.do(ctx, calls)
	s.finishWrites(ctx, writes)
	s.finishReads(ctx, calls)
}

// attachWrites attaches to each complete a call that writes its digest, and returns those completes. If the marker
// cannot be written, a complete writes a full record for the whole retention instead.
func (s *Store) attachWrites(ctx context.Context, completes []*call) (writes []*call) {
	if len(completes) == 0 {
		return nil
	}
	now := time.Now()
	s.loadMarkers(ctx, completes, func(c *call) bool {
		return c.marker.fresh(now) && c.marker.until > c.marker.serverTime(now)+c.retention
	})
	now = time.Now()
	for _, c := range completes {
		if c.marker == nil {
			c.keepFullRecord()
			continue
		}
		c.attached = []*call{s.putDigestCall(ctx, c, now)}
		writes = append(writes, c)
	}
	return writes
}

// keepFullRecord makes a complete write a full record for the whole retention, and no digest.
func (c *call) keepFullRecord() {
	c.args[0] = c.retention
	c.retention = 0
	c.fast = nil
	c.attached = nil
}

// finishWrites makes sure that each complete that has succeeded has a digest, or else a full record for the whole
// retention.
func (s *Store) finishWrites(ctx context.Context, writes []*call) {
	writes = batcher.Filter(writes, func(c *call) bool { return c.err == nil })
	var repairs, full []*call
	var replies [][]int64
	for _, c := range writes {
		// If Redis has lost the claim, it may have lost the bucket too. HSETNX has then created the bucket without an
		// expiry, so run the script, which sets one.
		if put := c.attached[0]; put.sent == nil && put.reply != nil && !c.replied(replyCompleted) {
			repairs = append(repairs, &call{op: c.op, script: put.script, name: put.name, owner: put.owner, args: put.args})
		}
	}
	s.doAttached(ctx, writes, repairs)
	for _, c := range writes {
		answer, err := c.attached[0].result()
		switch {
		case err != nil:
			c.keepFullRecord()
			c.maybeApplied = true
			full = append(full, c)
			replies = append(replies, c.reply)
		case answer[0] > 0 && c.foundNoDone():
			c.reply = replyCompletedByOther
		}
		c.attached = nil
	}
	s.do(ctx, full)
	for i, c := range full {
		c.reply = replies[i] // The second complete has only found the record of the first.
	}
}

// doAttached executes the attached calls that have no answer yet as scripts, together with the calls in more.
func (s *Store) doAttached(ctx context.Context, calls, more []*call) {
	for _, c := range calls {
		for _, a := range c.attached {
			if a.reply == nil || a.err != nil {
				a.giveUp(nil)
				more = append(more, a)
			}
		}
	}
	s.do(ctx, more)
}

// dependsOnDigest reports whether a digest would change the result of c, which has been executed.
func (c *call) dependsOnDigest() bool {
	switch c.script {
	case claimScript:
		if c.err != nil { // A master that refuses writes must still report done keys.
			return slices.Contains([]string{"OOM", "MISCONF", "NOREPLICAS"}, errorCode(c.err))
		}
		return !c.replied(replyDone)
	case completeScript:
		return c.foundNoDone()
	}
	return c.script == getScript && c.err == nil
}

// foundNoDone reports whether a complete has found neither its own claim nor a done record. The key may still be done
// by its digest: another owner's claim is then a duplicate's, which finishReads is about to delete.
func (c *call) foundNoDone() bool { return c.replied(replyRecreated) || c.replied(replyLate) }

// replied reports whether the call has succeeded with the same result code as reply.
func (c *call) replied(reply []int64) bool {
	return c.err == nil && len(c.reply) >= len(reply) && c.reply[0] == reply[0]
}

// finishReads corrects the results of executed calls whose keys have digests. It checks the age of the marker only
// now, because the process may have been paused since it built the calls.
func (s *Store) finishReads(ctx context.Context, calls []*call) {
	now := time.Now()
	stale := func(c *call) bool { return c.script == completeScript || !c.marker.fresh(now) }
	calls = batcher.Filter(calls, func(c *call) bool { return c.dependsOnDigest() && (c.attached != nil || stale(c)) })
	if len(calls) == 0 {
		return
	}
	again := batcher.Filter(calls, stale)
	written := make([]layout, len(again)) // A complete must not find the digest that it has just written.
	for i, c := range again {
		written[i] = noLayout
		c.attached = nil
		if c.retention > 0 {
			written[i] = s.layout
			c.retention = 0
		}
	}
	failed := s.loadMarkers(ctx, again, func(c *call) bool { return c.marker.fresh(now) })
	for i, c := range again {
		if failed[c] != nil {
			c.failWith(failed[c])
			continue
		}
		s.attachReads(ctx, c, written[i])
	}
	s.doAttached(ctx, calls, nil)
	var drops []*call
	for _, c := range calls {
		granted := c.script == claimScript && c.replied(replyClaimed)
		if c.applyDigests() && granted {
			drops = append(drops, &call{op: c.op, script: dropClaimScript, name: c.name, owner: c.owner})
		}
	}
	s.do(ctx, drops)
	// The callers will not release these claims, which would outlive their digests.
	if failed := batcher.Filter(drops, (*call).unanswered); len(failed) > 0 {
		s.background.Go(func() { s.doDetached(failed...) })
	}
}

// applyDigests changes the result of c to "done" if an attached read has found a digest, and reports whether it has.
func (c *call) applyDigests() bool {
	digest := replyNoDigest
	for _, read := range c.attached {
		answer, err := read.result()
		if err != nil {
			c.failWith(read)
			return false
		}
		if answer[0] > digest[0] {
			digest = answer
		}
	}
	left := digest[0]
	fingerprint := fingerprintOf(digest[1:])
	switch {
	case left == 0:
		return false
	case c.script == claimScript:
		c.reply = withFingerprint(replyDone, fingerprint)
		c.err = nil
	case c.script == completeScript:
		c.reply = replyCompletedByOther
	case len(c.reply) < getReplyLen || c.reply[0] != int64(store.StatusDone):
		c.reply = withFingerprint(replyDoneFor(left, left), fingerprint)
		c.steps = ""
	case left > c.reply[getExpiresIn]: // The full record has the owner, but only the digest has the real expiry.
		c.reply = slices.Clone(c.reply)
		c.reply[getRetention] = 0
		c.reply[getExpiresIn] = left
	}
	return true
}

// failWith fails c, because the read of its marker or digest has failed. It leaves a complete successful, because that
// has already written its record.
func (c *call) failWith(read *call) {
	if c.script != completeScript && c.err == nil {
		c.err = read.err
		c.sent = read.sent
		c.maybeApplied = c.script == claimScript
	}
}

// forgetDigests removes the digests of the key whose full record c has deleted, and reports whether there was or may
// have been one. It always reads the marker from Redis, because a cached one may lack the layout of a recent digest.
func (s *Store) forgetDigests(ctx context.Context, c *call) (found bool, _ error) {
	if s.compat {
		return false, nil
	}
	if read := s.loadMarkers(ctx, []*call{c}, func(*call) bool { return false })[c]; read != nil {
		read.maybeApplied = true
		_, err := read.result()
		return false, err
	}
	for l := range s.layoutsOf(c.marker) {
		forget, _ := s.bucketCall(c, forgetDigestScript, l)
		answer, err := s.run(ctx, forget)
		if err != nil {
			return false, err
		}
		found = found || answer[0] > 0 || forget.maybeApplied
	}
	return found, nil
}
