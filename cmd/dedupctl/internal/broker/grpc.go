package broker

import (
	"log/slog"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/toolconfig"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect/options"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/keycheck"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/grpcmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// NewGRPC is [NewRocketMQ] for a group that uses package grpclistener. The tool does not import that package, so it
// computes the keys with the shared consumer.
func NewGRPC(c config.Config, s store.Store) (inspect.Broker, error) {
	s = orNoStore(s, c)
	silent := dedup.Options{Logger: slog.New(slog.DiscardHandler)}
	o, err := options.Shared(c, grpcDefaultKey, options.Functions{}, silent)
	if err != nil {
		return nil, err
	}
	o.Group = c.RocketMQ.Group
	o.Namespace = c.RocketMQ.Namespace
	if err := o.Validate("dedupctl", s); err != nil {
		return nil, err
	}
	keys, err := consumer.New(consumer.Broker[*grpcmsg.Stored]{
		Name: "dedupctl", DefaultKey: grpcDefaultKey, Decode: decodeStored, FitPolicy: dedup.Policy.WithDefaults,
		KeyAlias: keycheck.RocketMQAlias,
	}, s, o)
	if err != nil {
		return nil, err
	}
	group := grpcmsg.Group{
		Name: o.Group, Namespace: o.Namespace, Topics: toolconfig.TopicNames(c), Store: s,
		DeliveryOf: func(m *grpcmsg.Stored) (dedup.Delivery, error) { return consumer.DeliveryOf(keys, m) },
		KeyName:    func(topic string) string { return consumer.KeyNameOf(keys, topic) },
	}
	addresses, servers := rocketMQServers(c)
	return rmqadmin.NewGRPCBroker(grpcmsg.GroupFunc(func() grpcmsg.Group { return group }), addresses, servers), nil
}

var grpcDefaultKey = key.Func(func(m *key.Message) (string, error) { return grpcmsg.DefaultKey(m.ID, m.Body), nil })

// decodeStored describes a message for the shared consumer. It decompresses the body in place.
func decodeStored(m *grpcmsg.Stored, to *consumer.Message) {
	if m.Compressed {
		var plain []byte
		plain, to.Err = grpcmsg.Decompress(m.Body, Decompress)
		if to.Err == nil {
			m.Body = plain
		}
	}
	to.Fields = key.Message{
		Topic: m.Topic, Tag: m.GetProperty("TAGS"), Keys: strings.Join(m.Keys(), " "), ID: m.ID, Body: m.Body, Source: m,
	}
	to.Topic = m.Topic
	to.Number = grpcmsg.Number(m.ID, m.Body)
}
