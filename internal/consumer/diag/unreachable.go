package diag

import (
	"context"
	"errors"
	"net"
	"syscall"
)

// Unreachable says why a server, such as "Redis", was not reached, and what helps. Both texts are empty if err is
// neither a failure to connect nor a timeout.
func Unreachable(server string, err error) (what, fix string) {
	var dns *net.DNSError
	var network net.Error
	var op *net.OpError
	switch {
	case errors.As(err, &dns) && dns.IsNotFound:
		return "the host name of " + server + " is unknown", "correct the host name, or create its DNS record"
	case errors.As(err, &dns):
		return "the DNS lookup for " + server + " failed", "check the DNS server of this machine, and the host name"
	case errors.Is(err, syscall.ECONNREFUSED):
		return server + " is down", "start it; if it is running, compare its host and port with the configuration"
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &network) && network.Timeout():
		return server + " does not answer in time",
			"check that it is running and not overloaded, and that no firewall blocks its port"
	case errors.As(err, &op) && op.Op == "dial":
		return server + " is down or cannot be reached", "check that it is running, and the network to it"
	}
	return "", ""
}
