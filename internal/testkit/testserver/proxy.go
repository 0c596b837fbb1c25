package testserver

import (
	"bytes"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Proxy sits between clients and one TCP server. Its methods inject faults while it runs; without a fault it forwards
// everything immediately. All methods are safe for concurrent use.
//
// A reply is what the proxy reads from the server at one time. This is exactly one reply
// if a connection has one request at a time and replies are a few hundred bytes long. On
// a MySQL connection, the greeting is the first reply, the response to the login the second, and the response to the
// first statement the third.
type Proxy struct {
	t    testing.TB
	addr string
	done chan struct{} // closed when the test ends
	wg   sync.WaitGroup

	roundTrips atomic.Int64

	mu      sync.Mutex // guards all below
	targets []string   // New connections use them round-robin.
	dialed  int
	listen  net.Listener
	conns   map[net.Conn]struct{}
	faults  faults
}

type faults struct {
	swallow       int    // how many more replies to drop
	cut           int    // how many more replies to replace by closing the connection
	cutWith       string // the text that a reply must contain to be cut
	halveRequests int    // how many more requests to cut off in the middle
	halveReplies  int    // how many more replies to cut off in the middle
	hole          bool
	vanished      bool // the server is not notified that a client has closed its connection
	delay         time.Duration
}

// NewProxy starts a proxy for target, a host:port, on a free loopback port. When the test ends, the proxy is closed and
// its goroutines exit.
func NewProxy(t testing.TB, target string) *Proxy {
	t.Helper()
	p := &Proxy{
		t: t, addr: loopback(freePort(t)), targets: []string{target},
		done: make(chan struct{}), conns: map[net.Conn]struct{}{},
	}
	p.open()
	t.Cleanup(p.close)
	return p
}

// Addr returns the host:port to connect to instead of the target.
func (p *Proxy) Addr() string { return p.addr }

// RoundTrips returns the number of request-response exchanges so far, however many chunks each one took.
func (p *Proxy) RoundTrips() int { return int(p.roundTrips.Load()) }

// SwallowReplies drops the next n replies: the client keeps waiting, and the connection
// stays open.
func (p *Proxy) SwallowReplies(n int) { p.set(func(f *faults) { f.swallow = n }) }

// CutReplies drops the next n replies and closes the connection instead.
func (p *Proxy) CutReplies(n int) { p.CutRepliesWith("", n) }

// CutRepliesWith is like CutReplies, but applies only to replies that contain text.
func (p *Proxy) CutRepliesWith(text string, n int) {
	p.set(func(f *faults) {
		f.cutWith = text
		f.cut = n
	})
}

// CutsLeft returns how many replies the proxy has yet to cut.
func (p *Proxy) CutsLeft() int { return p.current().cut }

// Redirect sends new connections to another server, as a load balancer does after a failover. Multiple servers are used
// round-robin.
func (p *Proxy) Redirect(targets ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.targets = targets
}

// BreakReplies cuts the next n replies in the middle: the client gets the first half, then
// the connection closes. A pipeline therefore gets only some of its replies.
func (p *Proxy) BreakReplies(n int) { p.set(func(f *faults) { f.halveReplies = n }) }

// BreakRequests cuts the next n requests in the middle: the server gets the first half,
// then the connection closes.
func (p *Proxy) BreakRequests(n int) { p.set(func(f *faults) { f.halveRequests = n }) }

// BlackHole makes the proxy accept connections and requests without forwarding or
// responding to them. Connections opened in the meantime stay dead.
func (p *Proxy) BlackHole(on bool) { p.set(func(f *faults) { f.hole = on }) }

// Vanish simulates clients whose machine has died. It is like BlackHole, but the server's connections also stay open
// when the clients close theirs.
func (p *Proxy) Vanish() {
	p.set(func(f *faults) {
		f.hole = true
		f.vanished = true
	})
}

// Delay delays each reply by d, one after the other. Zero turns the delay off.
func (p *Proxy) Delay(d time.Duration) { p.set(func(f *faults) { f.delay = d }) }

// Cut closes all connections immediately. New connections are still accepted.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		c.Close() // The goroutines that forward the connection then end.
	}
}

// Refuse closes all connections and refuses new ones until it is turned off.
func (p *Proxy) Refuse(on bool) {
	p.mu.Lock()
	open := p.listen != nil
	if on && open {
		closeListener(p.listen) // This ends the accept loop.
		p.listen = nil
	}
	p.mu.Unlock()
	if on {
		p.Cut()
	} else if !open {
		p.open()
	}
}

// Heal clears all faults, including Refuse. Dead connections stay dead.
func (p *Proxy) Heal() {
	p.set(func(f *faults) { *f = faults{} })
	p.Refuse(false)
}

func (p *Proxy) set(change func(*faults)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.faults)
}

func (p *Proxy) open() {
	p.t.Helper()
	l, err := net.Listen("tcp", p.addr)
	must(p.t, err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listen = l
	p.wg.Go(func() { p.accept(l) })
}

func (p *Proxy) close() {
	close(p.done)
	p.Refuse(true)
	p.wg.Wait()
}

func (p *Proxy) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		if err != nil {
			return // Refuse has closed the listener.
		}
		if p.track(c, l) {
			p.wg.Go(func() { p.serve(c) })
		}
	}
}

// track remembers a client connection so that Proxy.Cut can close it. If the listener that accepted it has been
// closed meanwhile, track closes the connection and returns false.
func (p *Proxy) track(c net.Conn, l net.Listener) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l != p.listen {
		c.Close()
		return false
	}
	p.conns[c] = struct{}{}
	return true
}

func (p *Proxy) untrack(c net.Conn) {
	c.Close() // Closing a connection twice is harmless.
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, c)
}

func (p *Proxy) serve(client net.Conn) {
	defer p.untrack(client)
	if p.current().hole {
		_, _ = io.Copy(io.Discard, client) // The copy ends when the client or Cut closes the connection.
		return
	}
	p.mu.Lock()
	target := p.targets[p.dialed%len(p.targets)]
	p.dialed++
	p.mu.Unlock()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return // The client's connection is closed, as a real proxy would do.
	}
	p.mu.Lock()
	p.conns[server] = struct{}{}
	p.mu.Unlock()
	defer p.untrack(server)
	var asked atomic.Bool
	p.wg.Go(func() {
		forward(server, client, func(chunk []byte) action {
			asked.Store(true)
			return p.request(chunk)
		})
		if !p.current().vanished {
			server.Close() // This also ends the forwarding of replies.
		}
	})
	forward(client, server, func(chunk []byte) action {
		if asked.Swap(false) {
			p.roundTrips.Add(1)
		}
		return p.reply(chunk)
	})
	client.Close() // This also ends the forwarding of requests.
}

func (p *Proxy) current() faults {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.faults
}

type action uint8

const (
	pass action = iota
	drop
	disconnect
	truncate
)

// forward copies data from src to dst until one of them is closed. For each chunk, decide says whether to pass
// it on, drop it, truncate it or disconnect.
func forward(dst, src net.Conn, decide func(chunk []byte) action) {
	buf := make([]byte, 64<<10)
	for {
		n, err := src.Read(buf)
		if n > 0 {
			switch decide(buf[:n]) {
			case disconnect:
				return
			case truncate:
				_, _ = dst.Write(buf[:n/2]) // The connection is closed next, so an error does not matter.
				return
			case pass:
				if _, err := dst.Write(buf[:n]); err != nil {
					return
				}
			}
		}
		if err != nil {
			return
		}
	}
}

func (p *Proxy) request([]byte) action {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := &p.faults
	switch {
	case f.hole:
		return drop
	case f.halveRequests > 0:
		f.halveRequests--
		return truncate
	}
	return pass
}

func (p *Proxy) reply(chunk []byte) action {
	act, delay := p.nextReplyFault(chunk)
	if delay > 0 {
		select {
		case <-time.After(delay):
		case <-p.done:
			return disconnect
		}
	}
	return act
}

func (p *Proxy) nextReplyFault(chunk []byte) (action, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := &p.faults
	switch {
	case f.hole:
		return drop, 0
	case f.swallow > 0:
		f.swallow--
		return drop, 0
	case f.cut > 0 && bytes.Contains(chunk, []byte(f.cutWith)):
		f.cut--
		return disconnect, 0
	case f.halveReplies > 0:
		f.halveReplies--
		return truncate, 0
	}
	return pass, f.delay
}
