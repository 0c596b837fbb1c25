package rmqtest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"
)

// Broker is a running name server and broker. It is safe for concurrent use.
type Broker struct {
	o         Options
	listener  net.Listener
	scheduler *scheduler
	faults    faults

	closing sync.Once
	done    chan struct{}  // closed by Close
	work    sync.WaitGroup // every goroutine of the broker

	mu        sync.Mutex // guards everything below
	conns     map[*conn]bool
	random    *rand.Rand
	log       *messageLog
	offsets   offsets
	groups    map[string]*group
	producers map[string]map[string]*conn // by group and client id
	locks     map[lockedQueue]lock
	halves    map[int64]*message // the open copy of each half message, by its log offset
	delivered []Delivery         // the latest ones, oldest first
}

// New starts a broker. Close it when it is no longer needed.
func New(o Options) (*Broker, error) {
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("rmqtest: %w", err)
	}
	l, err := net.Listen("tcp4", fmt.Sprintf("127.0.0.1:%d", o.Port))
	if err != nil {
		return nil, fmt.Errorf("rmqtest: %w", err)
	}
	b := &Broker{
		o:         o,
		listener:  l,
		scheduler: newScheduler(),
		faults:    faults{byTarget: map[faultTarget]fault{}},
		done:      make(chan struct{}),
		conns:     map[*conn]bool{},
		random:    rand.New(rand.NewPCG(0, 0)),
		log:       newMessageLog(addrPort(l.Addr()), o.maxBytes),
		offsets:   offsets{},
		groups:    map[string]*group{},
		producers: map[string]map[string]*conn{},
		locks:     map[lockedQueue]lock{},
		halves:    map[int64]*message{},
	}
	b.work.Go(b.accept)
	b.work.Go(func() { b.scheduler.run(b.done) })
	b.expireMembers()
	return b, nil
}

// TB is the subset of [testing.TB] that [Start] needs.
type TB interface {
	Helper()                           // marks the caller as a test helper
	Cleanup(func())                    // registers a function to call when the test ends
	Fatalf(format string, args ...any) // fails and stops the test
}

// Start starts a broker and closes it when the test ends. It fails the test if the broker cannot start. Pass at most
// one Options. Stop your consumers and producers with tb.Cleanup, so that they stop before the broker is closed.
func Start(tb TB, o ...Options) *Broker {
	tb.Helper()
	if len(o) > 1 {
		tb.Fatalf("rmqtest: Start got %d Options, but accepts at most one", len(o))
	}
	b, err := New(append(o, Options{})[0])
	if err != nil {
		tb.Fatalf("%v", err)
	}
	tb.Cleanup(b.Close)
	return b
}

// Close closes all connections, discards all messages and waits for the broker to stop. Repeated calls do nothing.
func (b *Broker) Close() {
	b.closing.Do(func() {
		close(b.done)
		_ = b.listener.Close() // the broker is shutting down, so an error does not matter
		b.cut(func(*conn) bool { return true })
	})
	b.work.Wait()
}

// NameServer returns the host:port of the name server, which is also the broker's address.
func (b *Broker) NameServer() string { return b.listener.Addr().String() }

// DelayLevels returns the delay for each level, starting at level 1.
func (b *Broker) DelayLevels() []time.Duration { return slices.Clone(b.o.DelayLevels) }
