// Package delayproxy adds network latency to a server on this machine, for benchmarks.
//
// A proxy uses CPU and wakes the scheduler of its process. To keep both out of a measurement, run it in another
// process than the client, as the command "dedupbench proxy" does.
package delayproxy

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"time"
)

// Start returns a loopback address that forwards TCP connections to target, and adds delay to each round trip.
// Requests are delayed independently, also on one connection. The proxy closes all connections when ctx ends.
func Start(ctx context.Context, target string, delay time.Duration) (address string, err error) {
	return StartWith(ctx, new(net.Dialer).DialContext, target, delay)
}

// Dial opens a connection, as [net.Dialer.DialContext] does.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// StartWith is like [Start], but connects to target with dial, which can count the traffic.
func StartWith(ctx context.Context, dial Dial, target string, delay time.Duration) (address string, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", fmt.Errorf("delayproxy: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = l.Close() }) // Nobody is left to act on an error.
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go forward(ctx, client, dial, target, delay)
		}
	}()
	return l.Addr().String(), nil
}

// chunk holds the bytes of one read from the client, and the time at which the server gets them.
type chunk struct {
	data []byte
	due  time.Time
}

// forward serves one connection. Requests get the whole delay and replies none, which needs only one timer for a
// round trip. The client sees every error as a closed connection.
func forward(ctx context.Context, client net.Conn, dial Dial, target string, delay time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = client.Close() })
	server, err := dial(ctx, "tcp", target)
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	t, err := newTimer()
	if err != nil {
		return
	}
	defer t.close()
	go func() {
		defer cancel()
		// The wrappers keep io.Copy from using splice, which is slower for short replies.
		_, _ = io.Copy(struct{ io.Writer }{client}, struct{ io.Reader }{server})
	}()
	requests := make(chan chunk, 1024)
	go read(ctx, client, delay, requests)
	for c := range requests {
		if err := t.sleep(time.Until(c.due)); err != nil {
			return
		}
		if _, err := server.Write(c.data); err != nil {
			return
		}
	}
}

// read passes on all that the client sends, and then closes the channel.
func read(ctx context.Context, client net.Conn, delay time.Duration, requests chan<- chunk) {
	defer close(requests)
	buffer := make([]byte, 32<<10)
	for {
		n, err := client.Read(buffer)
		if err != nil {
			return
		}
		select {
		case requests <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(delay)}:
		case <-ctx.Done():
			return
		}
	}
}
