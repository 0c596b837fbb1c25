package open

import (
	"context"
	"errors"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
)

// Watcher is a listener, such as a *listener.DedupConcurrentListener.
type Watcher interface {
	Watch(ctx context.Context) error
}

// Watch checks every second whether the store has lost records, and saves the counts for
// dedupctl, until ctx ends; see [listener.DedupConcurrentListener.Watch]. Run it beside the
// consumer. It returns nil at once if store.watch is false or the store cannot be watched.
func Watch(ctx context.Context, c config.Config, l Watcher) error {
	if !c.Store.Watch {
		return nil
	}
	err := l.Watch(ctx)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}
