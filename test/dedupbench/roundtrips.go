package main

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"
)

// roundTrips counts the network round trips on the connections that it dials. Consecutive writes with no read
// between them count as one round trip.
type roundTrips struct{ count atomic.Int64 }

// dial opens a counting connection, with the timeouts that the Redis and MySQL clients use by default.
func (t *roundTrips) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	d := net.Dialer{Timeout: 5 * time.Second, KeepAlive: 5 * time.Minute}
	conn, err := d.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return nil, fmt.Errorf("%s %s is no TCP address", network, addr)
	}
	return &countingConn{TCPConn: tcp, all: t}, nil
}

// countingConn is a TCP connection that counts round trips. It embeds *net.TCPConn rather than net.Conn so that
// the clients still run their socket health checks, whose cost belongs in the measurement.
type countingConn struct {
	*net.TCPConn
	all   *roundTrips
	wrote atomic.Bool // there was a write since the last read
}

// Write counts a new round trip, unless the previous call was also a write.
func (c *countingConn) Write(b []byte) (int, error) {
	if !c.wrote.Swap(true) {
		c.all.count.Add(1)
	}
	return c.TCPConn.Write(b)
}

// Read ends the round trip.
func (c *countingConn) Read(b []byte) (int, error) {
	n, err := c.TCPConn.Read(b)
	if n > 0 {
		c.wrote.Store(false)
	}
	return n, err
}
