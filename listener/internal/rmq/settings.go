package rmq

import (
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/keycheck"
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
	Keys        *keycheck.Checker
	OnStop      func(func()) // registers a function to call when the listener has drained or was closed
}

// QualifiedGroup returns the consumer group's name, including its namespace.
func (s Settings) QualifiedGroup() string { return InNamespace(s.Namespace, s.Group) }

// Configured lets [SettingsOf] read the settings of a listener that embeds it. Its method is unexported, so it does not
// become part of the listener's API.
type Configured interface{ listenerSettings() Settings }

// SettingsFunc is a function that implements Configured.
type SettingsFunc func() Settings

func (f SettingsFunc) listenerSettings() Settings { return f() }

// SettingsOf returns the settings of a listener. From then on, the listener does not change them.
func SettingsOf(l Configured) Settings { return l.listenerSettings() }
