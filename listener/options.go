package listener

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Defaults of [Options]. The first three are those of the client.
const (
	DefaultMaxReconsumeTimes = 16
	DefaultConsumeTimeout    = 15 * time.Minute
	DefaultBatchSize         = 1
	DefaultParallel          = 16
	DefaultLastWait          = 100 * time.Second // half of ConsumeTimeout if that is less
	DefaultLinger            = 200 * time.Microsecond
)

// DefaultDelayLevels is RocketMQ's own table (messageDelayLevel of the broker).
func DefaultDelayLevels() []time.Duration {
	const s, m, h = time.Second, time.Minute, time.Hour
	return []time.Duration{
		1 * s, 5 * s, 10 * s, 30 * s, 1 * m, 2 * m, 3 * m, 4 * m, 5 * m, 6 * m, 7 * m, 8 * m, 9 * m, 10 * m,
		20 * m, 30 * m, 1 * h, 2 * h,
	}
}

// Topic says how the messages of one topic are treated.
type Topic struct {
	Name       string       // as subscribed, without namespace
	Key        key.Func     // nil: Options.Key
	MissingKey key.Missing  // for messages without a business key; zero: Options.MissingKey
	Policy     dedup.Policy // zero: Options.Policy

	// KeyWithoutTag makes messages with the same key duplicates even if their tags differ.
	// Set it if a producer can send the same work again under another tag. Leave it if tags
	// are events that must all run, such as created and paid.
	KeyWithoutTag bool

	// SameKeyAs lists earlier key settings of the topic whose keys name the same work as those of Key, such as
	// "json:orderNo" after that field was renamed. Without it a consumer does not start while the store has
	// records of another setting. Copy the names from that error; see docs/keys.md.
	SameKeyAs []string
}

// Options are the settings of a listener. The zero value works for a consumer
// with the client's defaults.
type Options struct {
	// Application is the first part of every key, behind Namespace and a %. Leave it empty: it
	// is then the consumer group, so that each group runs every message. Two groups with the
	// same Application and store skip each other's messages. Set it only if they are to share
	// the work, or to the application name of Java consumers that share the records.
	Application string

	Namespace  string       // the consumer's WithNamespace; messages of another namespace are deferred
	Topics     []Topic      // topics that need more than Key and Policy
	Key        key.Func     // for all other topics; nil: DefaultKey
	MissingKey key.Missing  // for all other topics; zero: key.MissingDefault
	Policy     dedup.Policy // for all other topics

	// NewPushConsumer passes the first three to the client. If you make the consumer yourself, repeat its
	// settings here.
	MaxReconsumeTimes int32           // WithMaxReconsumeTimes; 0 and -1: 16
	ConsumeTimeout    time.Duration   // WithConsumeTimeout
	BatchSize         int             // WithConsumeMessageBatchMaxSize
	DelayLevels       []time.Duration // messageDelayLevel of the broker

	Parallel int           // how many messages of one batch Each runs at once
	LastWait time.Duration // how long a message on its last retry waits for its key; below ConsumeTimeout

	// Decompress is optional. It returns the plain body of a message that a Java producer has compressed with
	// the codec "lz4" (frame format) or "zstd"; the client itself knows only zlib. Without it, or after an
	// error, such a message does not run: it is retried and becomes a dead letter. It is called concurrently.
	Decompress func(codec string, body []byte) ([]byte, error)

	// Guard has the observer, the logger and the timeouts. Its Linger is DefaultLinger if it is 0; -1 is none.
	Guard dedup.Options
}

// application is the first part of every key. Consumers in different namespaces have
// nothing to do with each other, whatever their names are; beside the Java original the
// name is the original's, which knows no namespace.
func (o Options) application(s store.Store) string {
	if sharesWithJava(s) {
		return o.Application
	}
	return rmq.InNamespace(o.Namespace, o.Application)
}

func sharesWithJava(s store.Store) bool {
	java, ok := store.As[interface{ SharesWithJava() bool }](s)
	return ok && java.SharesWithJava()
}

func (o Options) withDefaults(group string) Options {
	if o.Application == "" {
		o.Application = group
	}
	if o.Key == nil {
		o.Key = DefaultKey()
	}
	if o.MissingKey == 0 {
		o.MissingKey = key.MissingDefault
	}
	if o.MaxReconsumeTimes == 0 || o.MaxReconsumeTimes == -1 {
		o.MaxReconsumeTimes = DefaultMaxReconsumeTimes
	}
	if o.ConsumeTimeout == 0 {
		o.ConsumeTimeout = DefaultConsumeTimeout
	}
	if o.BatchSize == 0 {
		o.BatchSize = DefaultBatchSize
	}
	if o.DelayLevels == nil {
		o.DelayLevels = DefaultDelayLevels()
	}
	if o.Parallel == 0 {
		o.Parallel = DefaultParallel
	}
	if o.LastWait == 0 { // the rest is for the callback
		o.LastWait = min(DefaultLastWait, o.ConsumeTimeout/2)
	}
	if o.Guard.Linger == 0 {
		o.Guard.Linger = DefaultLinger
	}
	return o
}

// validate reports every bad field at once. It expects the defaults filled in.
func (o Options) validate(group string, s store.Store) error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("listener: "+format, args...))
		}
	}
	check(group != "", "the consumer group is empty: pass the group of the push consumer")
	check(o.Namespace == "" || !strings.HasPrefix(group, o.Namespace+"%"),
		"the consumer group %q begins with Options.Namespace: pass it without", group)
	check(s != nil, "the store is nil")
	check(o.MaxReconsumeTimes > 0, "Options.MaxReconsumeTimes is %d, want 1 or more, or 0 for the default",
		o.MaxReconsumeTimes)
	check(o.ConsumeTimeout > 0, "Options.ConsumeTimeout is %v, want more than 0", o.ConsumeTimeout)
	check(o.BatchSize >= 1 && o.BatchSize <= 1024, "Options.BatchSize is %d, want 1 to 1024", o.BatchSize)
	check(o.Parallel >= 1, "Options.Parallel is %d, want 1 or more", o.Parallel)
	check(o.LastWait > 0, "Options.LastWait is %v, want more than 0", o.LastWait)
	check(o.LastWait < o.ConsumeTimeout || o.ConsumeTimeout <= 0, "Options.LastWait is %v, want less than "+
		"ConsumeTimeout, %v: the client then sends the waiting message to the dead-letter queue",
		o.LastWait, o.ConsumeTimeout)
	check(len(o.DelayLevels) > 0, "Options.DelayLevels is empty, want the broker's messageDelayLevel")
	for i, d := range o.DelayLevels {
		check(d > 0 && d <= store.MaxDuration, "Options.DelayLevels[%d] is %v, want more than 0, up to %v",
			i, d, store.MaxDuration)
	}
	if _, err := o.Key.Expression(); err != nil {
		errs = append(errs, fmt.Errorf("listener: Options.Key: %w", err))
	}
	check(o.MissingKey <= key.MissingDeadLetter, "Options.MissingKey is %v, want %s", o.MissingKey, wantMissingKey)
	if err := o.Policy.Validate(); err != nil {
		errs = append(errs, fmt.Errorf("listener: Options.Policy: %w", err))
	}
	errs = append(errs, o.validateTopics(sharesWithJava(s))...)
	o.eachConflict(true, func(where string, c Conflict) {
		check(!c.Fatal, "%s.%v", where, c)
	})
	return errors.Join(errs...)
}

// complete is p as the engine gets it: a message is held no longer than leaves
// its callback its time before the client sends it back.
func (o Options) complete(p dedup.Policy) dedup.Policy {
	p = p.WithDefaults()
	room := o.ConsumeTimeout - p.MaxConsumeTime - p.Lease - p.BusyWait
	switch {
	case room >= limits.MinDuration:
		p.StoreWait = min(p.StoreWait, room)
	case p.OnStoreDown == dedup.WaitForStore:
		p.OnStoreDown = dedup.RetryLater
	}
	return p
}

const wantMissingKey = "key.MissingDefault, key.MissingRetry or key.MissingDeadLetter"

func (o Options) validateTopics(besideJava bool) (errs []error) {
	base := o.Policy
	if base.Validate() != nil {
		base = dedup.Policy{} // reported already
	}
	seen := map[string]bool{}
	for i, t := range o.Topics {
		if t.Name == "" {
			errs = append(errs, fmt.Errorf("listener: Options.Topics[%d].Name is empty", i))
		}
		if seen[t.Name] {
			errs = append(errs, fmt.Errorf("listener: Options.Topics[%d]: topic %q is there twice", i, t.Name))
		}
		seen[t.Name] = true
		if _, err := t.Key.Expression(); err != nil {
			errs = append(errs, fmt.Errorf("listener: Options.Topics[%d] (%s): Key: %w", i, t.Name, err))
		}
		if t.MissingKey > key.MissingDeadLetter {
			errs = append(errs, fmt.Errorf("listener: Options.Topics[%d] (%s): MissingKey is %v, want %s",
				i, t.Name, t.MissingKey, wantMissingKey))
		}
		if t.KeyWithoutTag && besideJava {
			errs = append(errs, fmt.Errorf("listener: Options.Topics[%d] (%s): KeyWithoutTag: leave it out: the Java consumers "+
				"that share the records have the tag in their keys, and would run finished messages again", i, t.Name))
		}
		if err := t.Policy.Over(base).Validate(); err != nil {
			errs = append(errs, fmt.Errorf("listener: Options.Topics[%d] (%s): %w", i, t.Name, err))
		}
	}
	return errs
}
