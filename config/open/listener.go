package open

import (
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect/options"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Options holds the settings that cannot be expressed in a file. The zero value is valid.
type Options struct {
	Logger    *slog.Logger              // for the listener; nil: Guard.Logger, or else slog.Default()
	Verifiers map[string]dedup.Verifier // by topic
	Guard     dedup.Options             // the engine's observer and timeouts

	// Keys has a [key.Func] for each topic with "key: custom". A missing entry is an error. So are an entry for any
	// other topic, and a built-in extractor, which belongs in the configuration.
	Keys map[string]*key.Extractor

	// Fingerprints is like Keys, for the topics with "fingerprint: custom".
	Fingerprints map[string]*key.Extractor

	// Decompress is optional; see [listener.Options].
	Decompress func(codec string, body []byte) ([]byte, error)
}

// Listener returns the listener that c describes. The result is a [listener.DedupOrderlyListener] if rocketmq.orderly
// is set, and a [listener.DedupConcurrentListener] otherwise. Pass it to [Run]. Listener does not contact s.
func Listener(c config.Config, s store.Store, o Options) (listener.Listener, error) {
	if err := connect.ValidateRocketMQ(c); err != nil {
		return nil, err
	}
	settings, err := listenerOptions(c, o)
	if err != nil {
		return nil, err
	}
	var l listener.Listener
	if c.RocketMQ.Orderly {
		l, err = listener.NewDedupOrderlyListener(c.RocketMQ.Group, s, settings)
	} else {
		l, err = listener.NewDedupConcurrentListener(c.RocketMQ.Group, s, settings)
	}
	if err != nil {
		return nil, c.Explain(err) // Returning l would give a non-nil interface that holds a nil pointer.
	}
	return l, nil
}

func listenerOptions(c config.Config, o Options) (listener.Options, error) {
	own := options.Functions{Keys: o.Keys, Fingerprints: o.Fingerprints, Verifiers: o.Verifiers}
	shared, err := options.Shared(c, listener.DefaultKey(), own, o.Guard)
	m := c.RocketMQ
	out := listener.Options{
		Application: shared.Application, Topics: shared.Topics, Policy: shared.Policy, Guard: shared.Guard,
		PauseAfter: shared.PauseAfter, DrainTimeout: shared.DrainTimeout, NoSweep: shared.NoSweep, Sweep: shared.Sweep,
		Namespace:         m.Namespace,
		MaxReconsumeTimes: int32(m.MaxReconsumeTimes),
		ConsumeTimeout:    m.ConsumeTimeout,
		BatchSize:         m.ConsumeMessageBatchMaxSize,
		DelayLevels:       m.DelayLevels,
		BatchParallel:     m.BatchParallel,
		Decompress:        o.Decompress,
		Logger:            o.Logger,
	}
	return out, err
}
