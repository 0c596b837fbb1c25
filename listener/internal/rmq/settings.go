package rmq

import (
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Settings are the parts of a listener that the packages txmsg and rmqadmin need.
type Settings struct {
	Group       string // without the namespace
	Namespace   string
	Application string
	Topics      []string // the names in listener.Options.Topics
	Orderly     bool
	Store       store.Store
	Log         *slog.Logger
	Health      *health.Reporter
}

// QualifiedGroup returns the name of the consumer group with its namespace.
func (s Settings) QualifiedGroup() string { return InNamespace(s.Namespace, s.Group) }
