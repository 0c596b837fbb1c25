package testserver

import (
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"syscall"
	"testing"
)

// ConnRefused returns this system's error for dialing a port on which nothing listens.
func ConnRefused() error {
	if runtime.GOOS == "windows" {
		return syscall.Errno(10061) // WSAECONNREFUSED, which package syscall does not define
	}
	return syscall.ECONNREFUSED
}

// freePort returns a free loopback port and reserves it until the test ends, so that a server gets the same
// port again after a restart. Tests reserve a TCP port by binding the UDP port of the same number.
//
// The port is below the ephemeral range. Otherwise a client that keeps dialing a stopped server could be given
// the server's port, connect to itself, and keep the server from starting.
func freePort(t testing.TB) int {
	t.Helper()
	for range 100 {
		port := 20000 + rand.IntN(12000)
		held, err := net.ListenPacket("udp", loopback(port))
		if err != nil {
			continue
		}
		l, err := net.Listen("tcp", loopback(port))
		if err != nil {
			held.Close() //nolint:errcheck // The socket only reserves the port.
			continue
		}
		closeListener(l)
		t.Cleanup(func() { held.Close() }) //nolint:errcheck // The socket only reserves the port.
		return port
	}
	t.Fatal("testserver: no free port between 20000 and 31999 after 100 tries")
	return 0
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
