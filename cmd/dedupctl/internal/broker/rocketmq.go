package broker

import (
	"crypto/tls"
	"log/slog"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/resolver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// RocketMQDelivery returns the key and the policy that a consumer of c would use for m. Fallback is true if m has no
// business key. An error explains why m would not run. It does not connect to any server.
func RocketMQDelivery(c config.Config, m *primitive.MessageExt) (dedup.Delivery, error) {
	l, err := keysOnly(c, nil)
	if err != nil {
		return dedup.Delivery{}, err
	}
	return core.DeliveryOf(l, m)
}

// NewRocketMQ returns c's brokers for package ops, without connecting. If s is not nil, it also uses the store to
// find masters that the name servers no longer list.
func NewRocketMQ(c config.Config, s store.Store) (inspect.Broker, error) {
	l, err := keysOnly(c, s)
	if err != nil {
		return nil, err
	}
	addresses, o := rocketMQServers(c)
	return rmqadmin.NewBroker(l, addresses, o), nil
}

// rocketMQServers returns the addresses of the name servers of c, and how to reach them.
func rocketMQServers(c config.Config) ([]string, rmqadmin.Options) {
	addresses := resolver.New(c.RocketMQ.NameServers).Resolve() // the same IP addresses that consumers use
	if len(addresses) == 0 {
		addresses = c.RocketMQ.NameServers
	}
	o := rmqadmin.Options{Credentials: connect.Credentials(c.RocketMQ)}
	if c.RocketMQ.TLS {
		o.TLS = &tls.Config{InsecureSkipVerify: true} // The RocketMQ client does not verify certificates either.
	}
	return addresses, o
}

// keysOnly returns a listener that computes keys and never consumes. The store may be nil.
func keysOnly(c config.Config, s store.Store) (listener.Listener, error) {
	silent := dedup.Options{Logger: slog.New(slog.DiscardHandler)}
	return open.Listener(c, orNoStore(s, c), open.Options{Decompress: Decompress, Guard: silent})
}
