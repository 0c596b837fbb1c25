package listener

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

// groupPattern matches the consumer groups that the RocketMQ client accepts.
var groupPattern = regexp.MustCompile(`^[%|a-zA-Z0-9_-]{1,255}$`)

// minLastWait is how long a message on its last retry waits at least for a busy key or for the store.
const minLastWait = 100 * time.Second

// DefaultDelayLevels is RocketMQ's own table (messageDelayLevel of the broker).
func DefaultDelayLevels() []time.Duration { return settings.RocketMQDelayLevels() }

// Options are the settings of a listener. Set Key; the other fields have working defaults.
type Options struct {
	// Key finds the business key of a message, such as key.JSON("order.no"). Set it: nil means [DefaultKey], which
	// recognizes only redeliveries, so an order that the producer sends again runs again.
	Key *key.Extractor

	// Fingerprint is optional. It returns what all duplicates share, such as key.JSON("order.amount"). A message whose
	// key is done with another fingerprint becomes a dead letter instead of being skipped; see Policy.OnConflict.
	Fingerprint *key.Extractor

	// KeyWithoutTag makes messages with the same key duplicates even if their tags differ. Leave it off if tags are
	// events that must all run, such as created and paid.
	KeyWithoutTag bool

	MissingKey key.Missing  // what happens to a message without a business key; zero: it is retried
	Policy     dedup.Policy // the lease, the retention and other limits

	// Topics overrides the fields above for single topics. A topic inherits each field that it leaves zero.
	Topics []key.Topic

	Logger *slog.Logger // nil: Guard.Logger, or else slog.Default(); two different loggers are refused

	// Application is the first part of every key, as in Namespace%Application. Leave it empty: it
	// is then the consumer group, so that each group runs every message. Two groups with the
	// same Application and store skip each other's messages. Set it only if they are to share
	// the work, or to the application name of Java consumers that share the records.
	Application string

	// These four come from the options of the client. If you set one here, the client gets it, and another value in its
	// options is refused. You must set them only if a framework creates the consumer.
	Namespace         string        // WithNamespace; it is a part of every key
	MaxReconsumeTimes int32         // WithMaxReconsumeTimes: how often a message is retried; default 16
	ConsumeTimeout    time.Duration // WithConsumeTimeout: when a running message is sent back; default 15 minutes
	BatchSize         int           // WithConsumeMessageBatchMaxSize: messages in one callback; default 1

	DelayLevels   []time.Duration // messageDelayLevel of the broker; nil: DefaultDelayLevels
	BatchParallel int             // how many messages of one batch run at once; 0: 16
	DrainTimeout  time.Duration   // how long Run waits for handlers when it ends; 0: 30 seconds
	NoSweep       bool            // Run deletes no expired records from a database
	Sweep         sweep.Options   // how Run deletes them

	// Decompress is optional. It returns the plain body of a message that a Java producer has compressed with
	// the codec "lz4" (frame format) or "zstd"; the client itself knows only zlib. Without it, or after an
	// error, such a message does not run: it is retried and becomes a dead letter. It is called concurrently.
	Decompress func(codec string, body []byte) ([]byte, error)

	// Guard has the observer and the timeouts.
	Guard dedup.Options

	orderly bool // set by NewDedupOrderlyListener
}

// shared returns the options that do not depend on the broker.
func (o Options) shared(group string) core.Options {
	return core.Options{
		Group: group, Application: o.Application, Namespace: o.Namespace,
		Key: o.Key, Fingerprint: o.Fingerprint, KeyWithoutTag: o.KeyWithoutTag, MissingKey: o.MissingKey,
		Policy: o.Policy, Topics: o.Topics, Logger: o.Logger,
		DrainTimeout: o.DrainTimeout, NoSweep: o.NoSweep, Sweep: o.Sweep, Guard: o.Guard,
	}
}

// forTools returns the options that are specific to RocketMQ, under their names in the configuration file.
func (o Options) forTools() map[string]any {
	return map[string]any{
		"rocketmq.orderly": o.orderly, "rocketmq.max_reconsume_times": o.MaxReconsumeTimes,
		"rocketmq.consume_timeout": o.ConsumeTimeout, "rocketmq.delay_levels": o.DelayLevels,
		"rocketmq.consume_message_batch_max_size": o.BatchSize, "rocketmq.batch_parallel": o.BatchParallel,
	}
}

// withDefaults fills in the defaults of the options that are specific to RocketMQ.
func (o Options) withDefaults() Options {
	if o.MaxReconsumeTimes == 0 || o.MaxReconsumeTimes == -1 {
		o.MaxReconsumeTimes = push.DefaultMaxReconsumeTimes(o.orderly)
	}
	o.ConsumeTimeout = cmp.Or(o.ConsumeTimeout, settings.RocketMQConsumeTimeout)
	o.BatchSize = cmp.Or(o.BatchSize, settings.RocketMQBatchSize)
	o.BatchParallel = cmp.Or(o.BatchParallel, settings.RocketMQBatchParallel)
	if o.DelayLevels == nil {
		o.DelayLevels = DefaultDelayLevels()
	}
	return o
}

// limits returns the options on which the listener and the client must agree.
func (o Options) limits() push.Limits {
	return push.Limits{
		Namespace: o.Namespace, BatchSize: o.BatchSize,
		ConsumeTimeout: o.ConsumeTimeout, MaxReconsumeTimes: o.MaxReconsumeTimes,
	}
}

// lastWait returns how long a message on its last retry waits for its key. That outlasts the claim of a crashed
// consumer, unless it would leave the handler less than half of ConsumeTimeout.
func (o Options) lastWait(lease time.Duration) time.Duration {
	return min(max(minLastWait, 2*lease), o.ConsumeTimeout/2)
}

// validate reports every mistake in the options that are specific to RocketMQ. It expects their defaults filled in.
func (o Options) validate(group string) error {
	var errs []error
	refuse := func(err *settings.FieldError) { errs = append(errs, fmt.Errorf("listener: %w", err)) }
	check := func(ok bool, field string, value any, format string, args ...any) {
		if !ok {
			refuse(settings.Invalid(field, value, format, args...))
		}
	}
	const groupField = "the consumer group"
	check(group == "" || groupPattern.MatchString(group), groupField, group,
		"want 1 to 255 letters, digits and %% | _ -: replace other characters")
	check(group != "DEFAULT_CONSUMER", groupField, group, "the client refuses this name; choose another")
	check(o.Namespace == "" || !strings.HasPrefix(group, o.Namespace+"%"), groupField, group,
		"it begins with Options.Namespace: pass it without")
	check(o.MaxReconsumeTimes > 0, "Options.MaxReconsumeTimes", o.MaxReconsumeTimes, "want 1 or more")
	check(o.ConsumeTimeout >= time.Second && o.ConsumeTimeout <= store.MaxDuration, "Options.ConsumeTimeout",
		o.ConsumeTimeout, "want 1s to %v", store.MaxDuration)
	check(o.BatchSize >= 1 && o.BatchSize <= 1024, "Options.BatchSize", o.BatchSize, "want 1 to 1024")
	check(o.BatchParallel >= 1 && o.BatchParallel <= 1024, "Options.BatchParallel", o.BatchParallel, "want 1 to 1024")
	check(len(o.DelayLevels) > 0, "Options.DelayLevels", nil, "the list is empty, want the broker's messageDelayLevel")
	for i, d := range o.DelayLevels {
		check(d >= time.Millisecond && d <= store.MaxDuration, fmt.Sprintf("Options.DelayLevels[%d]", i), d,
			"want 1ms to %v", store.MaxDuration)
	}
	if o.orderly {
		check(o.BatchParallel <= 1, "Options.BatchParallel", o.BatchParallel, "an orderly consumer runs the messages "+
			"of a queue one at a time: leave it out, and add queues to the topic for more throughput")
		errs = append(errs, o.shared(group).ValidateOrder("listener"))
	}
	o.eachConflict(true, func(c conflict) {
		if c.fatal {
			refuse(c.FieldError)
		}
	})
	errs = append(errs, o.shared(group).ValidateTakeOver("listener"))
	return errors.Join(errs...)
}

// fitPolicy fills in the defaults of p. It shortens StoreWait so that a message which has waited for the store
// still has its MaxConsumeTime before the client's ConsumeTimeout sends it back.
func (o Options) fitPolicy(p dedup.Policy) dedup.Policy {
	p = p.WithDefaults()
	if o.orderly {
		p.StoreWait = min(p.StoreWait, maxQueueWait)
		p.BusyWait = min(p.BusyWait, maxQueueWait)
		return p
	}
	spare := o.ConsumeTimeout - p.MaxConsumeTime - p.Lease - p.BusyWait
	switch {
	case spare >= settings.MinDuration:
		p.StoreWait = min(p.StoreWait, spare)
	case p.OnStoreDown == dedup.WaitForStore:
		p.OnStoreDown = dedup.RetryLater
	}
	return p
}

// longestDelay returns the longest time for which the broker holds a retry. An orderly listener retries in place.
func (o Options) longestDelay() time.Duration {
	if o.orderly {
		return 0
	}
	return slices.Max(o.DelayLevels)
}

// noBatches returns the reason or the remedy if the listener cannot pass several messages to a handler, or else "".
func (o Options) noBatches() string {
	switch {
	case o.orderly:
		return "because an orderly listener commits message by message"
	case o.BatchSize == 1:
		return "or set WithConsumeMessageBatchMaxSize (rocketmq.consume_message_batch_max_size), for example to 32"
	}
	return ""
}
