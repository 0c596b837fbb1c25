package remoting

import (
	"net"
	"sync"
)

// Pool keeps one idle connection for each server. The zero Pool is empty, and a nil Pool keeps nothing. It is
// safe for concurrent use.
type Pool struct {
	idle sync.Map // of net.Conn, by address
}

// Close closes the idle connections.
func (p *Pool) Close() {
	p.idle.Range(func(addr, _ any) bool {
		if conn := p.take(addr.(string)); conn != nil {
			_ = conn.Close() // no data is waiting to be written
		}
		return true
	})
}

// take returns the idle connection to addr, or nil.
func (p *Pool) take(addr string) net.Conn {
	if p == nil {
		return nil
	}
	idle, _ := p.idle.LoadAndDelete(addr)
	conn, _ := idle.(net.Conn)
	return conn
}

// put offers an idle connection to the pool. It returns false if the pool is nil or already has one for that
// address.
func (p *Pool) put(addr string, conn net.Conn) bool {
	if p == nil {
		return false
	}
	_, full := p.idle.LoadOrStore(addr, conn)
	return !full
}
