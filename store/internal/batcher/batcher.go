// Package batcher collects the calls of concurrent callers and sends them to a server
// together. Use this when you write a store whose round trips or commits cost much more
// than the calls in them.
package batcher

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// Limits are how many groups of calls may be under way. All are required.
type Limits struct {
	MaxBusy int           // groups under way that are not overdue
	Enough  int           // so many calls are sent at once, while fewer than MaxBusy groups are under way
	Overdue time.Duration // a group that takes longer does not hold up others any more
	MaxLate int           // groups under way that are overdue
	Grace   time.Duration // how long a group may take after all its callers have given up
}

// Line sends calls of type C, usually pointers; the zero value means no call. A single
// call is sent at once, with its caller's context. Calls that arrive meanwhile are
// collected, and sent together when the first one is back or when they are enough. Under
// load the server thus works on one group while callers fill the next.
//
// A caller waits no longer than its context. If its call has not been sent by then, it
// never is; otherwise it stays in its group.
//
// Callers send the groups themselves, so that nobody has to be woken for it. One that does
// so returns when the group is back: up to a quarter of Grace after its deadline, and even if
// its context is cancelled before. Contexts that allow less time have it done in the background.
//
// Calls about the same record, named by K, can also be sent one after the other: a call
// then waits until the earlier one is back, even if that one's caller has given up. Use
// this for servers whose statements wait for each other's locks. For others it only
// makes duplicates slower.
type Line[K, C comparable] struct {
	limits     Limits
	background *Activity
	record     func(C) K // nil if calls about one record may be on their way together
	send       func(context.Context, []C)

	mu    sync.Mutex      // guards what follows
	next  *group[C]       // of the calls that gather, nil if there are none
	away  []*group[C]     // those on their way
	late  int             // of them, the overdue ones
	wire  map[K]*group[C] // those on their way, by record; unused if record is nil
	timer *time.Timer
	rings time.Time // when the timer does, zero if it does not
}

// New returns a Line that has send execute the calls of a group, which it may put
// in another order. Each call holds its own result. Groups whose callers may have
// gone are sent in the background. Calls for which record, if it is not nil,
// returns the same are kept apart.
func New[K, C comparable](limits Limits, background *Activity, record func(C) K,
	send func(context.Context, []C)) *Line[K, C] {
	return &Line[K, C]{
		limits: limits, background: background, record: record, send: send, wire: map[K]*group[C]{},
	}
}

var errBroken = errors.New("a call that was sent together with this one has panicked")

// Do executes c. It may wait for as long as patience for other calls to go with it. If ctx
// ends first, it returns the error of ctx, and c must not be read. If behind is not nil then,
// c may still be executed until behind is closed.
func (l *Line[K, C]) Do(ctx context.Context, c C, patience time.Duration) (behind <-chan struct{}, err error) {
	l.mu.Lock()
	if err := l.pass(ctx, c); err != nil {
		l.mu.Unlock()
		return nil, err
	}
	if l.next == nil {
		l.next = new(group[C])
	}
	g, now := l.next, time.Now()
	place := g.add(ctx, c, now.Add(patience))
	if alone := len(g.calls) == 1; l.ready(now) && (alone || g.suits(ctx, l.limits.Grace)) {
		l.depart(now)
		l.mu.Unlock()
		if alone {
			l.carry(ctx, g)
		} else {
			l.carryAll(g)
		}
		return nil, nil
	}
	wake := closed(&g.wake)
	l.proceed(now)
	l.mu.Unlock()

	for {
		select {
		case _, chosen := <-wake:
			switch {
			case !chosen && g.err != nil:
				return wake, g.err
			case !chosen:
				return nil, nil
			case g.suits(ctx, l.limits.Grace):
				l.carryAll(g)
				return nil, nil
			}
			l.release(g)
		case <-ctx.Done():
			return l.leave(ctx, g, place)
		}
	}
}

// pass waits until nothing about the record of c is on its way. The caller holds
// mu, and does so again afterwards.
func (l *Line[K, C]) pass(ctx context.Context, c C) error {
	if l.record == nil {
		return nil
	}
	k := l.record(c)
	for before := l.wire[k]; before != nil; before = l.wire[k] {
		over := closed(&before.over)
		l.mu.Unlock()
		var err error
		select {
		case <-over:
		case <-ctx.Done():
			err = ctx.Err()
		}
		l.mu.Lock()
		if err != nil {
			return err
		}
	}
	return nil
}

// leave takes a caller whose context has ended out of its group.
func (l *Line[K, C]) leave(ctx context.Context, g *group[C], place int) (behind <-chan struct{}, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case g.back && g.err != nil:
		return g.wake, g.err
	case g.back:
		return nil, nil
	case g.sent:
		select {
		case <-g.wake: // this caller was to carry it
			l.release(g)
		default:
		}
		return closed(&g.over), ctx.Err()
	}
	var gone C
	g.calls[place] = gone
	if g.gone++; g.gone == len(g.calls) {
		l.next = nil
	}
	return nil, ctx.Err()
}

// ready reports whether the next group may go. The caller holds mu.
func (l *Line[K, C]) ready(now time.Time) bool {
	busy, enough := len(l.away)-l.late, len(l.next.calls) >= l.limits.Enough
	if l.late >= l.limits.MaxLate || busy >= l.limits.MaxBusy {
		return false
	}
	return enough || busy == 0 && !l.next.due.After(now)
}

// proceed has one of its callers carry the next group, if there is one and it may go. The
// caller holds mu.
func (l *Line[K, C]) proceed(now time.Time) {
	switch g := l.next; {
	case g == nil:
	case l.ready(now):
		l.depart(now)
		g.wake <- struct{}{}
	case g.due.After(now):
		l.ring(g.due)
	}
}

// depart puts the next group on its way. The caller holds mu.
func (l *Line[K, C]) depart(now time.Time) {
	g := l.next
	l.next = nil
	if g.gone > 0 {
		g.drop()
	}
	g.sent, g.left = true, now
	l.away = append(l.away, g)
	if l.record != nil {
		for _, c := range g.calls {
			l.wire[l.record(c)] = g
		}
	}
	l.ring(now.Add(l.limits.Overdue))
}

// carryAll sends a group until it is given up.
func (l *Line[K, C]) carryAll(g *group[C]) {
	ctx, cancel := g.context(l.limits.Grace)
	defer cancel()
	l.carry(ctx, g)
}

func (l *Line[K, C]) carry(ctx context.Context, g *group[C]) {
	g.err = errBroken // stays if send does not return
	defer l.arrive(g)
	l.send(ctx, g.calls)
	g.err = nil
}

// release has a group carried that none of its callers can carry. They learn of a panic.
func (l *Line[K, C]) release(g *group[C]) {
	l.background.Go(func() {
		defer func() { _ = recover() }()
		l.carryAll(g)
	})
}

// arrive tells the callers that their calls are back.
func (l *Line[K, C]) arrive(g *group[C]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	g.back = true
	if l.record != nil {
		for _, c := range g.calls {
			delete(l.wire, l.record(c))
		}
	}
	l.away = slices.DeleteFunc(l.away, func(other *group[C]) bool { return other == g })
	if g.late {
		l.late--
	}
	if g.wake != nil {
		close(g.wake)
	}
	if g.over != nil {
		close(g.over)
	}
	l.proceed(time.Now())
}

// ring has the timer ring at t at the latest. The caller holds mu.
func (l *Line[K, C]) ring(t time.Time) {
	switch {
	case l.timer == nil:
		l.timer = time.AfterFunc(time.Until(t), l.look)
	case l.rings.IsZero() || t.Before(l.rings):
		l.timer.Reset(time.Until(t))
	default:
		return
	}
	l.rings = t
}

// look goes on with what was to wait until now.
func (l *Line[K, C]) look() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.rings = time.Time{}
	for _, g := range l.away {
		switch until := g.left.Add(l.limits.Overdue); {
		case g.late:
		case until.After(now):
			l.ring(until)
		default:
			g.late = true
			l.late++
		}
	}
	l.proceed(now)
}
