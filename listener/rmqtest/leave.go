package rmqtest

import (
	"maps"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
)

// onUnregister removes a client from its groups. Only the Java client sends this request; the Go client just
// disconnects.
func (b *Broker) onUnregister(r *request) *remoting.Command {
	client := r.text("clientID")
	consumers := r.text("consumerGroup")
	producers := r.text("producerGroup")
	b.mu.Lock()
	delete(b.producers[producers], client)
	b.mu.Unlock()
	b.removeMembers(func(group, id string, _ *member) bool { return group == consumers && id == client })
	return succeed(nil, nil)
}

// leaveGroups removes the producers and consumers of a closed connection from their groups.
func (b *Broker) leaveGroups(c *conn) {
	b.mu.Lock()
	for _, clients := range b.producers {
		maps.DeleteFunc(clients, func(_ string, its *conn) bool { return its == c })
	}
	b.mu.Unlock()
	b.removeMembers(func(_, _ string, m *member) bool { return m.conn == c })
}

// expireMembers periodically removes group members that have stopped sending heartbeats. Their connections may stay
// open, because one client can serve several groups.
func (b *Broker) expireMembers() {
	b.scheduler.after(memberCheck, func() {
		b.removeSilent(memberExpiry)
		b.expireMembers()
	})
}

func (b *Broker) removeSilent(limit time.Duration) {
	b.removeMembers(func(_, _ string, m *member) bool { return time.Since(m.seen) > limit })
}

// removeMembers removes the group members for which the given function returns true, and notifies the remaining
// members.
func (b *Broker) removeMembers(which func(group, client string, m *member) bool) {
	b.mu.Lock()
	changed := map[string][]*conn{}
	for name, g := range b.groups {
		before := len(g.members)
		maps.DeleteFunc(g.members, func(client string, m *member) bool { return which(name, client, m) })
		if len(g.members) < before {
			changed[name] = g.conns()
		}
	}
	b.mu.Unlock()
	for name, conns := range changed {
		notify(name, conns)
	}
}
