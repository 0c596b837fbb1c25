package rmqtest

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/remoting"
)

// faults holds the failures that a test has asked the broker to simulate.
type faults struct {
	mu          sync.Mutex // guards everything below
	dropping    map[Request]int
	delaying    map[Request]*countedDelay
	refusing    map[Request]*countedRefusal
	duplication duplication
}

type countedDelay struct {
	left  int
	delay time.Duration
}

type countedRefusal struct{ left, code int }

// take reports whether a simulated fault applies to this request, and counts down its remaining uses. A negative
// count never runs out.
func take(left *int) bool {
	if *left > 0 {
		*left--
		return true
	}
	return *left < 0
}

// DropReplies makes the broker do the next n requests of a kind without answering them. The
// client sees a timeout and may send the request again. n < 0 means all requests.
func (b *Broker) DropReplies(r Request, n int) {
	b.faults.mu.Lock()
	defer b.faults.mu.Unlock()
	put(&b.faults.dropping, r, n)
}

// DelayReplies makes the broker do the next n requests of a kind at once but answer them
// after d. n < 0 means all requests.
func (b *Broker) DelayReplies(r Request, n int, d time.Duration) {
	b.faults.mu.Lock()
	defer b.faults.mu.Unlock()
	put(&b.faults.delaying, r, &countedDelay{left: n, delay: d})
}

// RefuseReplies makes the broker refuse the next n requests of a kind with an error code,
// such as 1 for a system error. n < 0 means all requests.
func (b *Broker) RefuseReplies(r Request, n, code int) {
	b.faults.mu.Lock()
	defer b.faults.mu.Unlock()
	put(&b.faults.refusing, r, &countedRefusal{left: n, code: code})
}

// RefuseSendBack makes the broker refuse the next n messages that consumers send back. The
// client then sends them to the retry topic by itself. n < 0 means all messages.
func (b *Broker) RefuseSendBack(n int) { b.RefuseReplies(SendBack, n, remoting.SystemError) }

// ClearFaults ends dropping, delaying, refusing and duplicating.
func (b *Broker) ClearFaults() {
	b.faults.mu.Lock()
	defer b.faults.mu.Unlock()
	b.faults.dropping, b.faults.delaying, b.faults.refusing = nil, nil, nil
	b.faults.duplication = duplication{}
}

// CutConnections closes the connections of the clients with these instance names, or all
// connections if no name is passed. Consumers leave their group at once and join again with
// their next heartbeat, up to 30s later. Clients connect again at their next request; a
// consumer that is waiting for messages notices after up to 30s.
func (b *Broker) CutConnections(instances ...string) {
	b.cut(func(c *conn) bool {
		_, instance, _ := strings.Cut(c.client, "@")
		return len(instances) == 0 || slices.Contains(instances, instance)
	})
}

func (f *faults) refuses(r Request) (code int, refused bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if x := f.refusing[r]; x != nil && take(&x.left) {
		return x.code, true
	}
	return 0, false
}

func (f *faults) replies(r Request) (drop bool, delay time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	left := f.dropping[r]
	if take(&left) {
		f.dropping[r] = left
		return true, 0
	}
	if x := f.delaying[r]; x != nil && take(&x.left) {
		return false, x.delay
	}
	return false, 0
}

func put[V any](m *map[Request]V, r Request, v V) {
	if *m == nil {
		*m = map[Request]V{}
	}
	(*m)[r] = v
}
