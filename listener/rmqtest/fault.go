package rmqtest

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
)

// faults holds the failures that a test has asked the broker to simulate.
type faults struct {
	mu          sync.Mutex // guards everything below
	byTarget    map[faultTarget]fault
	duplication duplication
}

// faultTarget identifies a kind of fault for a kind of request.
type faultTarget struct {
	kind    faultKind
	request Request
}

type faultKind int

const (
	dropReply faultKind = iota
	delayReply
	rejectRequest
)

type fault struct {
	left  int           // how many more requests are affected; negative for all
	delay time.Duration // for delayReply
	code  int           // for rejectRequest
}

func (f *faults) set(kind faultKind, r Request, to fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.byTarget[faultTarget{kind, r}] = to
}

// take returns the fault of this kind that applies to a request, if there is one, and counts that use of the fault.
func (f *faults) take(kind faultKind, r *request) (_ fault, applies bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	target := faultTarget{kind, Request(r.Code)}
	found := f.byTarget[target]
	switch {
	case found.left == 0:
		return fault{}, false
	case found.left > 0:
		found.left--
		f.byTarget[target] = found
	}
	return found, true
}

// DropReplies makes the broker process the next n requests of the given type without responding. The
// client sees a timeout and may send the request again. n < 0 means all requests.
func (b *Broker) DropReplies(r Request, n int) { b.faults.set(dropReply, r, fault{left: n}) }

// DelayReplies makes the broker process the next n requests of the given type immediately, but respond only after d. n
// < 0 means all requests.
func (b *Broker) DelayReplies(r Request, n int, d time.Duration) {
	b.faults.set(delayReply, r, fault{left: n, delay: d})
}

// RejectRequests makes the broker reject the next n requests of the given type with an error code,
// such as 1 for a system error. n < 0 means all requests.
func (b *Broker) RejectRequests(r Request, n, code int) {
	b.faults.set(rejectRequest, r, fault{left: n, code: code})
}

// RejectSendBack makes the broker reject the next n messages that consumers send back. The
// client then sends them to the retry topic itself. n < 0 means all messages. It does not affect the retries
// that the listener publishes.
func (b *Broker) RejectSendBack(n int) { b.RejectRequests(SendBack, n, remoting.SystemError) }

// ClearFaults stops dropping, delaying, rejecting and duplicating.
func (b *Broker) ClearFaults() {
	b.faults.mu.Lock()
	defer b.faults.mu.Unlock()
	clear(b.faults.byTarget)
	b.faults.duplication = duplication{}
}

// CutConnections closes the connections of the clients with the given instance names, or all connections if none are
// given. Consumers leave their group immediately and rejoin with their next heartbeat, up to 30s later. Clients
// reconnect on their next request. A consumer that is waiting for messages can take up to 30s to notice.
func (b *Broker) CutConnections(instances ...string) {
	b.cut(func(c *conn) bool {
		_, instance, _ := strings.Cut(c.client, "@")
		return len(instances) == 0 || slices.Contains(instances, instance)
	})
}
