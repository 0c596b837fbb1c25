// Package broker creates the clients that dedupctl uses to read from RocketMQ and Kafka, and the listeners that compute
// the keys of their messages. These listeners never consume.
package broker

import (
	"context"
	"log/slog"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/toolconfig"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/openkafka"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// CheckListener creates the configured listener without connecting, and returns its problems and warnings.
func CheckListener(c config.Config) (problems, warnings config.Problems) {
	log := warningHandler{slog.DiscardHandler, func(w *settings.FieldError) {
		for _, p := range toolconfig.ProblemsOf(c.Explain(w)) {
			if !slices.Contains(warnings, p) { // Each topic repeats the warnings about the defaults.
				warnings = append(warnings, p)
			}
		}
	}}
	guard := dedup.Options{Logger: slog.New(log)}
	records := noStore{config: c.Store}
	var err error
	if c.UsesKafka() {
		_, _, err = openkafka.Listener(c, records, openkafka.Options{Guard: guard})
	} else {
		_, err = open.Listener(c, records, open.Options{Guard: guard})
	}
	return toolconfig.ProblemsOf(err), warnings
}

// warningHandler passes on the warnings that a listener logs about its options, and discards the rest of the log.
type warningHandler struct {
	slog.Handler
	warn func(*settings.FieldError)
}

func (warningHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h warningHandler) Handle(_ context.Context, r slog.Record) error {
	for attr := range r.Attrs {
		if w, ok := attr.Value.Any().(*settings.FieldError); ok {
			h.warn(w)
		}
	}
	return nil
}

// noStore is a placeholder store for a listener that only computes the keys of messages and never consumes.
type noStore struct {
	store.Store // an empty store in memory
	config      config.Store
}

func (a noStore) Traits() store.Traits {
	return store.Traits{SharesWithJava: a.config.SharesWithJava()}
}

// orNoStore returns s, or a placeholder if s is nil.
func orNoStore(s store.Store, c config.Config) store.Store {
	if s != nil {
		return s
	}
	empty, _ := memstore.New(memstore.Options{}) // These options cannot fail.
	return noStore{Store: empty, config: c.Store}
}
