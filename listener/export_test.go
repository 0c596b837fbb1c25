package listener

import (
	"context"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// SendWith replaces the requests with which a listener sends single messages.
func (l *DedupConcurrentListener) SendWith(send func(context.Context, *primitive.Message, int32) error) {
	l.sendWith(send)
}

// BrokerSelector is the selector that the client gets.
var BrokerSelector = brokerSelector

// ClientConsumerWarnings are the warnings for a consumer that is not from NewPushConsumer.
func (o Options) ClientConsumerWarnings() []string { return o.warnings(false) }

// WriteMark is the property with which a message tells its transaction.
func WriteMark(k store.Key, t store.Owner) string { return mark{k, t}.String() }

// ParseMark reads it back.
func ParseMark(s string) (store.Key, store.Owner, error) {
	m, err := parseMark(s)
	return m.key, m.token, err
}
