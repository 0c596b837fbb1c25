package txmsg_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// world is the broker, the clients and the database around the Publishers of one simulated run. Its times count from
// the start of that run.
type world struct {
	scenario
	t       *testing.T
	start   time.Time
	rows    map[string]*row // by the ID of their key
	clients sync.WaitGroup

	mu        sync.Mutex // guards the fields below, and those of the messages and the instances
	messages  []*halfMessage
	instances []*instance
	tally     map[string]int
	broken    map[string]string
}

// row is what the database knows about a key.
type row struct {
	owner   store.Owner // zero if there is no record
	visible time.Duration
	lookup  time.Duration
	hangs   bool
}

type halfMessage struct {
	index     int
	txID      string
	row       *row
	committed bool
	sent      time.Duration

	open          bool
	checks        int         // which is also the number of its newest copy
	atProxy       []checkBack // the unanswered ones, oldest first
	copies        int         // that consumers get
	firstAnswered int         // the check that first published it
	lastPublished time.Duration
}

// isPending reports whether m breaks "every answer" if the run ends now. While a shard hangs, a commit can be a few
// seconds late, so a broker with a shorter interval may go on asking about a message that it has published.
func (m *halfMessage) isPending(s scenario) bool {
	switch {
	case m.row.owner.IsZero() || (m.row.hangs && s.HangsForever):
		return false
	case m.committed && m.copies == 0:
		return true
	}
	return m.open && (!s.HangsForever || s.Interval > 10*time.Second)
}

type checkBack struct {
	message *halfMessage
	number  int
	asked   time.Duration
}

// instance is one process. Like the RocketMQ client, it queues check-backs without limit, and handles one at a time.
type instance struct {
	checker interface {
		CheckLocalTransaction(*primitive.MessageExt) state
	}
	listener  *listener.DedupConcurrentListener
	publisher *txmsg.Publisher

	queue       []checkBack
	busy        bool
	killed      bool
	frozenUntil time.Duration
}

// answerTime is what the client needs for a check-back, besides the call of the Publisher.
const answerTime = 20 * time.Microsecond

func simulate(t *testing.T, s scenario, tally map[string]int) (w *world) {
	synctest.Test(t, func(t *testing.T) {
		w = &world{scenario: s, t: t, start: time.Now(), rows: map[string]*row{}, tally: tally, broken: map[string]string{}}
		r := rand.New(rand.NewPCG(s.Seed, 1))
		w.createMessages(r)
		for range s.Instances {
			w.instances = append(w.instances, w.newInstance())
		}
		var faults sync.WaitGroup
		for n := range s.Restarts + s.Freezes + s.Stops {
			at := time.Duration(r.Int64N(int64(faultTime / 2)))
			i := r.IntN(s.Instances)
			length := time.Duration(r.Int64N(int64(faultTime / 2)))
			faults.Go(func() {
				time.Sleep(at)
				switch {
				case n < s.Restarts:
					w.restart(i)
				case n < s.Restarts+s.Freezes:
					w.freeze(i, length)
				default:
					w.stopListener(i)
				}
			})
		}
		for round := 0; w.isUnfinished(); round++ {
			w.askAll(round)
			time.Sleep(s.Interval + time.Nanosecond) // Timers that fire together would run in a random order.
		}
		faults.Wait()
		if s.Counting != countAccepted { // Late answers still publish.
			w.clients.Wait()
		}
		for _, in := range w.instances {
			w.kill(in)
		}
		w.clients.Wait()
	})
	return w
}

func (w *world) now() time.Duration { return time.Since(w.start) }

func (w *world) fail(invariant, format string, args ...any) {
	if w.broken[invariant] == "" {
		w.broken[invariant] = fmt.Sprintf(format, args...)
	}
}

// createMessages puts the abandoned messages first, where they can starve the others. A key can have several messages,
// from its committed transaction and from one that was rolled back.
func (w *world) createMessages(r *rand.Rand) {
	var k store.Key
	for i := range w.Messages {
		abandoned := float64(i) < w.Abandoned*float64(w.Messages)
		if i == 0 || r.IntN(5) > 0 {
			k = store.Key{Application: "shop", Topic: "orders", ID: strconv.Itoa(i)}
			created := &row{lookup: w.Lookup/2 + time.Duration(r.Int64N(int64(w.Lookup))), hangs: r.Float64() < w.Hanging}
			if r.Float64() < w.Late {
				created.visible = time.Duration(r.Int64N(int64(faultTime)))
			}
			if !abandoned {
				created.owner = store.NewOwner()
			}
			w.rows[k.ID] = created
		}
		m := &halfMessage{index: i, row: w.rows[k.ID], open: true, sent: w.Arrival * time.Duration(i) / time.Duration(w.Messages)}
		m.committed = r.Float64() >= w.RolledBack && !m.row.owner.IsZero()
		m.txID = txmsg.FormatTxID(k, store.NewOwner())
		if m.committed {
			m.txID = txmsg.FormatTxID(k, m.row.owner)
		}
		w.messages = append(w.messages, m)
	}
}

// database is the store of an instance.
type database struct {
	*fakeStore
	w *world
}

func (d database) Get(ctx context.Context, k store.Key) (store.Record, error) {
	r := d.w.rows[k.ID]
	took := r.lookup
	if r.hangs && (d.w.HangsForever || d.w.now() < faultTime) {
		took = time.Hour
	}
	select {
	case <-ctx.Done():
		d.w.mu.Lock()
		defer d.w.mu.Unlock()
		d.w.tally["timeout"]++
		return store.Record{}, ctx.Err()
	case <-time.After(took):
	}
	if r.owner.IsZero() || d.w.now() < r.visible {
		return store.Record{}, store.ErrNoRecord
	}
	return store.Record{Status: store.StatusDone, Owner: r.owner}, nil
}

func (w *world) newInstance() *instance {
	mem, err := memstore.New(memstore.Options{})
	w.must(err)
	records := database{&fakeStore{Store: mem}, w}
	in := new(instance)
	in.listener, err = listener.NewDedupConcurrentListener("shop", records, listener.Options{Logger: quiet})
	w.must(err)
	in.publisher, err = txmsg.New(in.listener)
	w.must(err)
	in.publisher.Tune(w.Seed, func(l *txmsg.Limits) {
		if w.Capacity < w.Messages {
			l.MaxKnown = w.Capacity
			l.MaxQueued = w.Capacity
		}
		if w.tune != nil {
			w.tune(l)
		}
	})
	in.checker = in.publisher
	if w.oracle {
		in.checker = &waiter{records: records}
	}
	return in
}

func (w *world) must(err error) {
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) kill(in *instance) {
	w.mu.Lock()
	in.killed = true
	in.queue = nil
	w.mu.Unlock()
	w.must(in.listener.Close())
}

func (w *world) restart(i int) {
	next := w.newInstance()
	w.mu.Lock()
	previous := w.instances[i]
	w.instances[i] = next
	w.tally["restart"]++
	w.mu.Unlock()
	w.kill(previous)
}

func (w *world) stopListener(i int) {
	w.mu.Lock()
	in := w.instances[i]
	w.tally["stop"]++
	w.mu.Unlock()
	w.must(in.listener.Close())
}

// freeze stops an instance from taking check-backs for a while, as a congested connection would.
func (w *world) freeze(i int, length time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.instances[i].frozenUntil = max(w.instances[i].frozenUntil, w.now()+length)
	w.tally["freeze"]++
}

// isUnfinished reports whether the broker needs another round. One with only 15 checks uses them all.
func (w *world) isUnfinished() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.Counting != countAccepted {
		return slices.ContainsFunc(w.messages, func(m *halfMessage) bool { return m.open })
	}
	return w.now() < w.deadline() &&
		slices.ContainsFunc(w.messages, func(m *halfMessage) bool { return m.isPending(w.scenario) })
}

// askAll is one round of the broker. It stores a new copy of each open message, and asks an instance about that copy.
func (w *world) askAll(round int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tally["rounds"]++
	for _, m := range w.messages {
		if !m.open || m.sent > w.now() {
			continue
		}
		if w.Counting != countAccepted && m.checks == 15 {
			m.open = false
			w.tally["given up"]++
			continue
		}
		m.checks++
		c := checkBack{m, m.checks, w.now()}
		if w.Proxy {
			m.atProxy = append(m.atProxy[max(len(m.atProxy)-14, 0):], c)
		}
		in := w.instances[(m.index+round*w.Shift)%len(w.instances)]
		in.queue = append(in.queue, c)
		if !in.busy {
			in.busy = true
			w.clients.Go(func() { w.serve(in) })
		}
	}
	for _, in := range w.instances {
		if entries := in.publisher.Entries(); entries > w.Capacity {
			w.fail(shortQueue, "a map has %d entries", entries)
		}
		if len(in.queue) > 0 && w.Counting == countAccepted {
			if waited := w.now() - max(in.queue[0].asked, in.frozenUntil); waited > 10*time.Second {
				w.fail(shortQueue, "a check-back has waited for %v", waited)
			}
		}
	}
}

func (w *world) serve(in *instance) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(in.queue) > 0 {
		c := in.queue[0]
		frozen := in.frozenUntil - w.now()
		w.mu.Unlock()
		time.Sleep(max(frozen, 0) + answerTime)
		answer := in.checker.CheckLocalTransaction(w.messageOf(c))
		w.mu.Lock()
		if !in.killed {
			in.queue = in.queue[1:]
			w.receive(c, answer)
		}
	}
	in.busy = false
}

// messageOf gives all messages one ID, as a handler does that copies the properties of the message that it consumed.
func (w *world) messageOf(c checkBack) *primitive.MessageExt {
	m := &primitive.MessageExt{MsgId: "copied", Topic: "next", Body: []byte(strconv.Itoa(c.message.index))}
	m.BornTimestamp = w.start.Add(c.message.sent).UnixMilli()
	// The count stays below zero, although a run with a short interval can have more than 3,000 rounds.
	count := min(c.number-3000, -1)
	switch w.Counting {
	case countRejected:
		count = c.number
	case countIgnored:
		count = -3000
	}
	m.WithProperties(map[string]string{
		rmq.TxProperty: c.message.txID, primitive.PropertyTranscationCheckTimes: strconv.Itoa(count),
	})
	return m
}

// receive handles an answer. Each commit publishes the message, but only one for the newest copy ends the checks.
func (w *world) receive(c checkBack, answer state) {
	m := c.message
	answered := c.number
	// The same answers are lost in the control, whatever their order.
	luck := rand.New(rand.NewPCG(w.Seed, uint64(m.index)<<32|uint64(c.number)))
	if c.asked < faultTime && luck.Float64() < w.LostAnswers {
		w.tally["lost answer"]++
		return
	}
	if w.Proxy { // It takes any answer, even "unknown", for the newest check, and remembers checks for 30 seconds.
		last := len(m.atProxy) - 1
		if last < 0 || w.now()-m.atProxy[last].asked > 30*time.Second {
			return
		}
		c = m.atProxy[last]
		m.atProxy = m.atProxy[:last]
	}
	switch answer {
	case primitive.CommitMessageState:
		m.copies++
		m.lastPublished = w.now()
		if m.copies == 1 {
			m.firstAnswered = answered
			w.tally["published"]++
		} else {
			w.tally["duplicate"]++
		}
		if c.number < m.checks {
			w.tally["late commit"]++
		}
	case primitive.RollbackMessageState:
		w.tally["rollback"]++
		if m.committed {
			w.fail(onlyCommitted, "the committed message %d was rolled back", m.index)
		}
	default:
		return
	}
	isRecorded := c.asked >= faultTime || luck.Float64() >= w.Unrecorded
	if c.number == m.checks && isRecorded {
		m.open = false
	}
}
