// Package rmqadmin administers RocketMQ for a deduplicating consumer. [CreateTopic] and [EnsureRetryTopic] create
// topics, [CheckNameServers] tests a connection, and [Broker] lets package admin find and replay messages and check
// a consumer group. A consumer that is made by its listener needs none of this to run.
package rmqadmin

import (
	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// Broker gives package admin access to the messages and members of one consumer group. It is safe for concurrent
// use and keeps no connection open.
type Broker struct {
	listener listener.Listener
	settings rmq.Settings
	servers  rmq.GroupClient
}

var _ admin.Broker = (*Broker)(nil)

// NewBroker returns a Broker for the consumer group of l. It uses only the fields TLS and Credentials of o.
func NewBroker(l listener.Listener, nameServers []string, o Options) *Broker {
	settings := rmq.SettingsOf(l)
	return &Broker{l, settings, rmq.NewGroupClient(o.client(nameServers), settings)}
}

func (b *Broker) named(resource string) string {
	return rmq.InNamespace(b.settings.Namespace, resource)
}
