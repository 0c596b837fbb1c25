package dedup

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// suspects lets the callbacks of the gravest suspects run one at a time in this
// process, each when the end of the one before is recorded. The one that kills the
// process so takes none of the others with it. [machine.alone] tells who they are.
type suspects struct {
	mu      sync.Mutex    // guards what follows
	running *run          // nil if there is none
	free    chan struct{} // closed when it leaves
}

// enter waits for the turn of r. Its error says that r must not start any more.
func (s *suspects) enter(ctx context.Context, r *run, draining <-chan struct{}) error {
	for {
		s.mu.Lock()
		if s.running == nil {
			s.running, s.free = r, make(chan struct{})
			s.mu.Unlock()
			return nil
		}
		other, free := s.running, s.free
		s.mu.Unlock()
		if around(ctx).has(other) { // it waits for r
			return nil
		}
		select {
		case <-free:
		case <-draining:
			return ErrDraining
		case <-r.ctx.Done():
			return context.Cause(&r.ctx)
		}
	}
}

// leave ends the turn of r, if it has one.
func (s *suspects) leave(r *run) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == r {
		s.running = nil
		close(s.free)
	}
}

// has reports whether c, or a callback around it, is for r.
func (c *runContext) has(r *run) bool {
	for ; c != nil; c = around(c.parent) {
		if slices.Contains(c.runs, r) {
			return true
		}
	}
	return false
}

// begin asks the machine of r once more before its callback runs, and counts the run of a
// suspect. A machine that then wants to queue has its turn by queue; until then it is not
// counted, because another one may kill the process.
func (g *Guard) begin(ctx context.Context, r *run) {
	if r.act.Kind != protocol.Run {
		return
	}
	if g.ask(ctx, r, nil, false); r.act.Kind == protocol.Queue && g.uncount(ctx, r) {
		r.counter = store.Owner{}
	}
}

// queue waits until no other suspect runs, and begins then.
func (g *Guard) queue(ctx context.Context, r *run) {
	if r.act.Kind != protocol.Queue {
		return
	}
	err := g.suspects.enter(ctx, r, g.draining)
	g.ask(ctx, r, err, err == nil)
}

// ask has the machine decide whether the callback starts. aborted says why it must not, turn
// that no other suspect runs.
func (g *Guard) ask(ctx context.Context, r *run, aborted error, turn bool) {
	if aborted == nil {
		aborted = ctx.Err()
	}
	r.started = g.now()
	r.act, _ = r.step(protocol.Input{Kind: protocol.Begin, Now: r.started, Aborted: aborted})
	for r.act.Kind == protocol.Mark {
		pause(&r.ctx, r.act.After)
		g.count(ctx, r, turn)
	}
}

// count counts the run of r: it claims the record of the message. Nobody else waits for that
// one, so that its lease is over at once. A token counts once, however often it is sent.
func (g *Guard) count(ctx context.Context, r *run, turn bool) {
	if r.counter.IsZero() {
		r.counter = store.NewOwner()
	}
	claims := []store.Claim{{
		Key: r.key.OfMessage(r.message), Owner: r.counter, Lease: limits.MinDuration, AttemptRetention: r.machine.Terms.AttemptRetention,
		Err: protocol.ErrNoVerdict,
	}}
	call, done := g.deadline(ctx)
	defer done()
	g.store.Claim(call, claims)
	if errors.Is(claims[0].Err, store.ErrNotOwner) { // it was given back after all
		r.counter = store.Owner{}
	}
	r.started = g.now()
	r.act, _ = r.step(protocol.Input{
		Kind: protocol.Marked, Now: r.started, Turn: turn, Verdict: claims[0].Result, Err: claims[0].Err,
		Jitter: jitter(claims[0].Err), Aborted: ctx.Err(),
	})
}

// uncount gives a count back, and reports whether that is certain.
func (g *Guard) uncount(ctx context.Context, r *run) bool {
	call, done := g.deadline(context.WithoutCancel(ctx))
	defer done()
	back := []store.Settlement{{
		Key: r.key.OfMessage(r.message), Owner: r.counter, End: store.Release, Err: protocol.ErrNoVerdict,
	}}
	g.store.Settle(call, back)
	return back[0].Err == nil
}
