//go:build !linux

package testserver

import "net"

// closeListener closes a TCP listener. If another test is starting a process at that moment, the port can stay in use
// briefly, because the child inherits the socket. Only the Linux version of this function prevents that.
func closeListener(l net.Listener) { l.Close() }
