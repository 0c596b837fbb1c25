package open

import (
	"log/slog"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/resolver"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Delivery returns the key and the policy that a consumer of c would use for m. Fallback is true if m has no
// business key. An error says why m would not run. It connects to nothing.
func Delivery(c config.Config, m *primitive.MessageExt) (dedup.Delivery, error) {
	l, err := keysOnly(c, nil, Options{})
	if err != nil {
		return dedup.Delivery{}, err
	}
	return core.DeliveryOf(l, m)
}

// noStore is a placeholder store for a listener that only computes the keys of messages and never consumes.
type noStore struct {
	store.Store // nil: computing keys never calls the store
	config      config.Store
}

func (a noStore) SharesWithJava() bool { return a.config.SharesWithJava() }

// Broker returns the brokers of c for package admin. With the store of c it also finds masters that the name
// servers have forgotten; s may be nil. Of o, only Decompress counts. It connects to nothing.
func Broker(c config.Config, s store.Store, o Options) (*rmqadmin.Broker, error) {
	l, err := keysOnly(c, s, o)
	if err != nil {
		return nil, err
	}
	addresses := resolver.New(c.RocketMQ.NameServers).Resolve() // the same IP addresses that consumers use
	if len(addresses) == 0 {
		addresses = c.RocketMQ.NameServers
	}
	return rmqadmin.NewBroker(l, addresses, topicOptions(c.RocketMQ)), nil
}

// keysOnly returns a listener that computes keys and never consumes. The store may be nil.
func keysOnly(c config.Config, s store.Store, o Options) (listener.Listener, error) {
	if s == nil {
		s = noStore{config: c.Store}
	}
	silent := dedup.Options{Logger: slog.New(slog.DiscardHandler)}
	return Listener(c, s, Options{Decompress: o.Decompress, Guard: silent})
}
