package rmqtest

import (
	"bufio"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
)

const (
	writeTimeout = 5 * time.Second // how long a client may leave a frame unread
	acceptDelay  = 10 * time.Millisecond
)

type conn struct {
	net.Conn
	ended  chan struct{} // closed when the connection has ended
	write  sync.Mutex    // keeps frames from being interleaved
	client string        // the client ID, known from the first heartbeat; guarded by Broker.mu
}

func (b *Broker) accept() {
	for {
		raw, err := b.listener.Accept()
		if b.closed() {
			if err == nil {
				_ = raw.Close() // the broker has closed, so the connection will not be served
			}
			return
		}
		if err != nil {
			time.Sleep(acceptDelay) // for example when the process is out of file descriptors
			continue
		}
		c := &conn{Conn: raw, ended: make(chan struct{})}
		b.mu.Lock()
		b.conns[c] = true
		b.mu.Unlock()
		b.work.Go(func() { b.serve(c) })
	}
}

func (b *Broker) serve(c *conn) {
	defer b.leave(c)
	in := bufio.NewReader(c)
	for !b.closed() { // a connection that was accepted during Close may not have been cut
		command, err := remoting.Read(in)
		if err != nil {
			return
		}
		if command.Flag&remoting.IsResponse == 0 {
			b.handle(&request{conn: c, Command: command})
		}
	}
}

func (b *Broker) closed() bool {
	select {
	case <-b.done:
		return true
	default:
		return false
	}
}

func (b *Broker) leave(c *conn) {
	_ = c.Close() // the connection may already be closed
	close(c.ended)
	b.mu.Lock()
	delete(b.conns, c)
	b.mu.Unlock()
	b.leaveGroups(c)
}

// cut closes every connection for which the given function returns true.
func (b *Broker) cut(which func(*conn) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for c := range b.conns {
		if which(c) {
			_ = c.Close() // the connection's read loop then fails and cleans up
		}
	}
}

// send writes one frame to the client, and closes the connection if that fails.
func (c *conn) send(command *remoting.Command) {
	c.write.Lock()
	defer c.write.Unlock()
	err := c.SetWriteDeadline(time.Now().Add(writeTimeout))
	if err == nil {
		err = remoting.Write(c, command)
	}
	if err != nil {
		_ = c.Close() // the connection's read loop then fails and cleans up
	}
}

func (c *conn) peer() netip.AddrPort { return addrPort(c.RemoteAddr()) }

func addrPort(a net.Addr) netip.AddrPort {
	tcp, _ := a.(*net.TCPAddr) // the broker listens only on TCP
	return netip.AddrPortFrom(tcp.AddrPort().Addr().Unmap(), uint16(tcp.Port))
}
