package listener

import (
	"github.com/apache/rocketmq-client-go/v2/primitive"

	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// configured lets the packages txmsg and rmqadmin read a listener's settings. Embedded under this name, it is not
// exported.
type configured = rmq.Configured

// keyed lets the packages open and rmqadmin compute the key of a message. Like a real delivery, that decompresses the
// message in place.
type keyed = core.Keyed[*primitive.MessageExt]

// sharedSettings returns the settings that the packages txmsg and rmqadmin need.
func (l *base) sharedSettings() rmq.Settings {
	s := rmq.Settings{
		Group: l.group, Namespace: l.options.Namespace, Application: l.core.Options.Application,
		Orderly: l.options.orderly, Store: l.store, Log: l.core.Log, Health: l.core.Health,
	}
	for _, t := range l.options.Topics {
		s.Topics = append(s.Topics, t.Name)
	}
	return s
}
