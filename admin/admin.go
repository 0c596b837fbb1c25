// Package admin lets a service look up and change its deduplication records. Unlike dedupctl, it can use the service's
// own key function and sharding function. Package console serves the web UI for an [Admin].
//
// Start with [New]. To change records, select entries with [Admin.Find], [Admin.Select] or [Admin.DeadLetters], show
// them to the operator, then pass them to [Admin.Apply].
//
// Owners and errors are reported by listeners, so they are available only once a listener has started.
//
// Anyone who can write to the store or to a topic controls the strings that this package returns. Invisible characters
// are escaped in owners and errors. Keys are returned raw, so print them with [store.Key.String].
package admin

import (
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Options configures an [Admin]. The zero value is ready to use.
type Options struct {
	Application string         // limits keys and counts to this application; "" for all
	Broker      inspect.Broker // needed to read or replay messages, and for the audit
	ChangeLog   *slog.Logger   // logs each change first, regardless of level; nil means slog.Default()

	// Group is the consumer group, without its namespace. Set it if several groups share the Application. Other groups'
	// dead letters are then not listed, and replaying one requires Change.Force.
	Group string

	// Topics limits searches and replays to these topics. If it is empty, the topic names are read from the store, where
	// anyone with write access could forge them to expose another topic's messages.
	Topics []string

	// ReadOnly, if non-nil, disables changes. Every change returns this error, even for a dry run, and the web UI shows
	// it to every visitor.
	ReadOnly error
}

func (o Options) internal() ops.Options {
	return ops.Options{
		Application: o.Application, Broker: o.Broker, ChangeLog: o.ChangeLog, Group: o.Group, Topics: o.Topics,
		ReadOnly: o.ReadOnly,
	}
}

// Admin reads and changes the records in one store. It gets the topics and retentions from the settings that consumers
// save there, and picks up changes after a deploy. It is safe for concurrent use.
type Admin ops.Admin

// New returns an Admin for s. It does no I/O.
func New(s store.Store, o Options) (*Admin, error) {
	a, err := ops.New(s, o.internal())
	return (*Admin)(a), err
}

func (a *Admin) ops() *ops.Admin { return (*ops.Admin)(a) }

// convertAll converts each element of a list. It returns nil for nil.
func convertAll[From, To any](list []From, convert func(From) To) []To {
	if list == nil {
		return nil
	}
	converted := make([]To, len(list))
	for i, element := range list {
		converted[i] = convert(element)
	}
	return converted
}
