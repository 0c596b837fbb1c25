package remoting

import (
	"net"
	"sync"
	"time"
)

// maxIdleTime is how long a connection may be unused. A load balancer can silently drop an older one, and the next
// request on it would time out.
const maxIdleTime = 30 * time.Second

// maxIdle is the number of idle connections for each server. It is enough for all goroutines of a default consumer to
// publish retries concurrently.
const maxIdle = 64

type idleConn struct {
	net.Conn
	since time.Time
}

// Pool keeps idle connections for each server. The zero Pool is empty, and a nil Pool keeps nothing. It is
// safe for concurrent use.
type Pool struct {
	mu     sync.Mutex            // guards the fields below
	idle   map[string][]idleConn // by address
	closed bool
}

// Close closes the idle connections. The pool keeps no more afterwards.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conns := range p.idle {
		for _, conn := range conns {
			_ = conn.Close() // no data is waiting to be written
		}
	}
	clear(p.idle)
	p.closed = true
}

// take returns the idle connection to addr that was used last, or nil. It closes the expired ones of all servers.
func (p *Pool) take(addr string) net.Conn {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for server, conns := range p.idle {
		for ; len(conns) > 0 && time.Since(conns[0].since) > maxIdleTime; conns = conns[1:] {
			_ = conns[0].Close() // no data is waiting to be written
			p.idle[server] = conns[1:]
		}
	}
	conns := p.idle[addr]
	if len(conns) == 0 {
		delete(p.idle, addr)
		return nil
	}
	p.idle[addr] = conns[:len(conns)-1]
	return conns[len(conns)-1].Conn
}

// put offers an idle connection to the pool. It returns false if the pool is nil or closed, or has enough for that
// address.
func (p *Pool) put(addr string, conn net.Conn) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle[addr]) == maxIdle {
		return false
	}
	if p.idle == nil {
		p.idle = map[string][]idleConn{}
	}
	p.idle[addr] = append(p.idle[addr], idleConn{conn, time.Now()})
	return true
}
