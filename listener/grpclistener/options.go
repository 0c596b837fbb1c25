package grpclistener

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

const (
	defaultParallel  = 20
	maxParallel      = 10_000
	defaultInvisible = 30 * time.Second

	// The proxy refuses an invisible time outside these limits.
	minInvisible = 10 * time.Second
	maxInvisible = 12 * time.Hour
)

// resourceName matches the names of groups and topics that the listener accepts. Those that begin with % belong to the
// broker. Receiving from a retry topic can stop the broker's redeliveries for all groups, and the protocol does not
// tell from which topic a dead letter has come, so the keys of different topics would be mixed up.
var resourceName = regexp.MustCompile(`^[|a-zA-Z0-9_-][%|a-zA-Z0-9_-]{0,254}$`)

const resourceNameForm = "want 1 to 255 letters, digits and % | _ -, without % at the start: " +
	"retry topics and dead-letter queues cannot be consumed over gRPC"

// Options are the settings of a [Listener]. Set Key; the other fields have working defaults.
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

	MissingKey key.Missing // what happens to a message without a business key; zero: it is retried

	// Policy has the lease, the retention and other limits. Its BusyWait is 1 s if it is 0, and its MaxAttempts is the
	// number of deliveries that the consumer group allows. After BusyWait, a message whose key is busy goes back to the
	// broker, unless it has few retries left. While the store is down, the listener keeps the message and tries again,
	// also after StoreWait and with dedup.RetryLater.
	Policy dedup.Policy

	// Topics overrides the fields above for single topics. A topic inherits each field that it leaves zero.
	Topics []key.Topic

	Logger *slog.Logger // nil: Guard.Logger, or else slog.Default(); two different loggers are refused

	// Application is the first part of every key, as in Namespace%Application. Leave it empty: it is then the consumer
	// group. Two groups with the same Application and store skip each other's messages.
	Application string

	// Namespace is the instance ID that some cloud instances need, and a part of every key. The open-source proxy
	// ignores it.
	Namespace string

	// Parallel is how many messages of each topic are handled at once; 0: 20. The handlers of different topics run
	// concurrently even if it is 1. For each topic and broker, at most three times that many messages are in memory.
	Parallel int

	// Invisible is how long the broker hides a received message from other consumers, from 10 s to 12 h; 0: 30 s. The
	// listener renews it, so it does not limit a handler. After a crash, messages come again when it has passed.
	Invisible time.Duration

	DrainTimeout time.Duration // how long Run waits for handlers when it ends; 0: 30 seconds
	NoSweep      bool          // Run deletes no expired records from a database
	Sweep        sweep.Options // how Run deletes them

	// Decompress is optional. It returns the plain body of a message that a Java producer has compressed with the codec
	// "lz4" (frame format) or "zstd"; the listener itself knows zlib and gzip. Without it, or after an error, such a
	// message does not run: it is retried and becomes a dead letter. It is called concurrently.
	Decompress func(codec string, body []byte) ([]byte, error)

	// Guard has the observer and the timeouts.
	Guard dedup.Options
}

// shared returns the options that all listeners have.
func (o Options) shared(group string) consumer.Options {
	return consumer.Options{
		Group: group, Application: o.Application, Namespace: o.Namespace,
		Key: o.Key, Fingerprint: o.Fingerprint, KeyWithoutTag: o.KeyWithoutTag, MissingKey: o.MissingKey,
		Policy: o.Policy, Topics: o.Topics, Logger: o.Logger,
		DrainTimeout: o.DrainTimeout, NoSweep: o.NoSweep, Sweep: o.Sweep, Guard: o.Guard,
	}
}

// withDefaults fills in the defaults of the options that only this listener has.
func (o Options) withDefaults() Options {
	o.Parallel = cmp.Or(o.Parallel, defaultParallel)
	o.Invisible = cmp.Or(o.Invisible, defaultInvisible)
	return o
}

// validate reports every mistake at once. It expects the defaults filled in.
func (o Options) validate(group string, s store.Store) error {
	shared := o.shared(group)
	errs := []error{shared.Validate(name, s)}
	check := func(ok bool, field string, value any, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("%s: %w", name, settings.Invalid(field, value, format, args...)))
		}
	}
	check(group == "" || resourceName.MatchString(group), "the consumer group", group,
		"want 1 to 255 letters, digits and %% | _ -, without %% at the start")
	check(o.Namespace == "" || resourceName.MatchString(o.Namespace), "Options.Namespace", o.Namespace,
		"want the ID of the instance")
	check(o.Parallel >= 1 && o.Parallel <= maxParallel, "Options.Parallel", o.Parallel, "want 1 to %d", maxParallel)
	check(o.Invisible >= minInvisible && o.Invisible <= maxInvisible, "Options.Invisible", o.Invisible,
		"want %v to %v", minInvisible, maxInvisible)
	for i, t := range o.Topics {
		check(t.Name == "" || resourceName.MatchString(t.Name), settings.TopicPath(i, t.Name)+"Name", t.Name,
			"%s", resourceNameForm)
	}
	return errors.Join(append(errs, shared.ValidateTakeOver(name))...)
}
