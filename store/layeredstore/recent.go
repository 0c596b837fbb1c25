package layeredstore

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
)

const (
	askTime    = 100 * time.Millisecond // how long a question to recent may take
	firstPause = 10 * time.Millisecond  // how long recent is not asked after a failure: twice as long each time
	lastPause  = time.Second            // but no longer

	tellTime = time.Second           // how old news can be when they reach recent
	gather   = 10 * time.Millisecond // how long news wait for others
	mostNews = 4096                  // that wait; further ones are dropped
)

// recent is the layer in front, and what the Store knows about it.
type recent struct {
	layer     store.Store
	inspector store.Inspector
	index     store.Inspector
	instant   bool // the layer answers from memory
	keep      time.Duration
	within    time.Duration // recent is told this long after the index has saved a key, or never
	worth     worth
	doubt     doubt

	start time.Time    // of the clock for until
	until atomic.Int64 // recent is not asked before
	pause atomic.Int64 // how long it was not asked last, or 0 if it has answered since

	asked, known, failures atomic.Uint64 // for Stats

	background batcher.Tasks
	mu         sync.Mutex // guards what follows
	news       []news
	telling    bool // a goroutine takes the news
}

// news are that a key is done.
type news struct {
	key     store.Key
	token   store.Owner
	since   time.Time // not after the moment when the index saved this
	expires time.Time // not after the end of the record in the index
}

// hearsay is the news that the index has called k done, which leave open until when.
func hearsay(k store.Key, t store.Owner) news { return news{key: k, token: t} }

func newRecent(layer store.Store, inspector, index store.Inspector, keep time.Duration) *recent {
	_, instant := layer.(interface{ Instant() })
	return &recent{layer: layer, inspector: inspector, index: index, instant: instant, keep: keep, within: tellTime, start: time.Now()}
}

// own is the key under which recent has k. Nobody claims it, so recent never says done
// because of a record that is not from the index. The parts are bounded first, so that a key
// of which only the digests are known has the same name.
func own(k store.Key) store.Key {
	k = k.Bounded()
	k.Application += "#recent"
	return k
}

// ask answers the questions, and returns how many keys are done. Those that recent cannot
// answer look as if they were not done.
func (r *recent) ask(ctx context.Context, questions []store.DoneQuery) (done int) {
	if len(questions) == 0 || r.pauses() {
		return 0
	}
	asked := ctx
	if !r.instant {
		var cancel context.CancelFunc
		asked, cancel = context.WithTimeout(ctx, askTime)
		defer cancel()
	}
	named := make([]store.DoneQuery, len(questions))
	for i := range questions {
		named[i].Key = own(questions[i].Key)
	}
	r.inspector.LookUp(asked, named)
	failures := 0
	for i := range named {
		q := &questions[i]
		if named[i].Err != nil {
			if ctx.Err() == nil {
				failures++
			}
			continue
		}
		if q.ExpiresIn = named[i].ExpiresIn; q.ExpiresIn > 0 {
			done++
		}
		r.worth.count(&q.Key, q.ExpiresIn > 0)
	}
	r.asked.Add(uint64(len(questions)))
	r.known.Add(uint64(done))
	switch {
	case failures > 0:
		r.failures.Add(uint64(failures))
		r.leave()
	case r.pause.Load() != 0:
		r.pause.Store(0)
	}
	return done
}

func (r *recent) pauses() bool { return int64(time.Since(r.start)) < r.until.Load() }

// leave has recent not asked for a while. One slow answer of a busy server costs little so.
func (r *recent) leave() {
	until := r.until.Load()
	if now := int64(time.Since(r.start)); now >= until { // or it is the failure of an earlier question
		pause := min(max(2*r.pause.Load(), int64(firstPause)), int64(lastPause))
		if r.until.CompareAndSwap(until, now+pause) {
			r.pause.Store(pause)
		}
	}
}

// tell has recent learn the news soon. It never waits.
func (r *recent) tell(n news) {
	if !r.worth.covers(&n.key) {
		return
	}
	if r.instant && !n.expires.IsZero() {
		r.send([]news{n})
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.news) >= mostNews {
		return
	}
	r.news = append(r.news, n)
	if !r.telling {
		r.telling = true
		r.background.Go(r.tellAll)
	}
}

// tellAll sends the news, many at a time, until there are no more.
func (r *recent) tellAll() {
	for {
		time.Sleep(gather)
		r.mu.Lock()
		all := r.news
		r.news, r.telling = nil, len(all) > 0
		r.mu.Unlock()
		if len(all) == 0 {
			return
		}
		r.confirm(all)
		r.send(all)
	}
}

// confirm asks the index until when the keys of hearsay are done.
func (r *recent) confirm(all []news) {
	var questions []store.DoneQuery
	for _, n := range all {
		if n.expires.IsZero() {
			questions = append(questions, store.DoneQuery{Key: n.key})
		}
	}
	if len(questions) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.within/4)
	defer cancel()
	began := time.Now()
	r.index.LookUp(ctx, questions)
	for i := range all {
		if n := &all[i]; n.expires.IsZero() {
			n.since, n.expires = began, began.Add(questions[0].ExpiresIn) // which is 0 beside an error
			questions = questions[1:]
		}
	}
}

// send tells recent what is still worth telling. Its errors cost statements only.
func (r *recent) send(all []news) {
	settlements, sending := make([]store.Settlement, 0, len(all)), r.within/4
	for _, n := range all {
		// Half of what is left: the news may take a while, and must not outlive the record.
		keep := min(r.keep, time.Until(n.expires)/2)
		if time.Since(n.since) < r.within-sending && keep >= r.within {
			settlements = append(settlements, store.Settlement{Key: own(n.key), Owner: n.token, End: store.Complete, Retention: keep})
		}
	}
	if len(settlements) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), sending)
	defer cancel()
	r.layer.Settle(ctx, settlements)
}

// forget removes k when nobody can be telling recent of it any more.
func (r *recent) forget(ctx context.Context, k store.Key) error {
	late := time.NewTimer(r.within)
	defer late.Stop()
	select {
	case <-late.C:
	case <-ctx.Done():
		return ctx.Err()
	}
	return r.inspector.Forget(ctx, own(k))
}

// forgetful is a Recent that remembers nothing.
type forgetful struct {
	store.Store
	store.Inspector
}

func (forgetful) Instant() {}

func (forgetful) Settle(context.Context, []store.Settlement) {}

func (forgetful) LookUp(_ context.Context, questions []store.DoneQuery) {
	for i := range questions {
		questions[i].ExpiresIn, questions[i].Err = 0, nil
	}
}

func (forgetful) Forget(context.Context, store.Key) error { return store.ErrNoRecord }
