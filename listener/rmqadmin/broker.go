// Package rmqadmin provides RocketMQ administration for deduplicating consumers. [CreateTopic] and [EnsureRetryTopic]
// create topics. A consumer created with NewPushConsumer does not need this package.
//
// [NewBroker] and [NewGRPCBroker] let package admin find and replay messages. These two functions may still change, as
// may package admin.
package rmqadmin

import (
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/grpcmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// groupBroker gives the tools access to the messages and members of one consumer group. It is safe for concurrent
// use and keeps no connection open.
type groupBroker struct {
	listener listener.Listener // nil if the group consumes over gRPC
	grpc     grpcmsg.Group     // only if it does
	settings rmq.Settings
	servers  rmq.GroupClient
}

var _ diag.Examiner = (*groupBroker)(nil)

// NewBroker returns a broker for use as admin.Options.Broker. It reads the messages of l's consumer group and computes
// their keys the same way as l. Only o.TLS and o.Credentials are used.
func NewBroker(l listener.Listener, nameServers []string, o Options) inspect.Broker {
	settings := rmq.SettingsOf(l)
	return &groupBroker{listener: l, settings: settings, servers: rmq.NewGroupClient(o.client(nameServers), settings)}
}

func (b *groupBroker) named(resource string) string {
	return rmq.InNamespace(b.settings.Namespace, resource)
}
