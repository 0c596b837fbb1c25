package anylistener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

// Options are the settings of a listener. Key is required, and so is either DeadLetter or OneTry.
type Options struct {
	// Key finds the business key of a message, such as key.JSON("order.no"). It may be nil only if every entry of
	// Topics has a Key.
	Key key.Func

	// Fingerprint is optional. It returns what all duplicates share, such as key.JSON("order.amount"). A message whose
	// key is done with another fingerprint becomes a dead letter instead of being skipped; see Policy.OnConflict.
	Fingerprint key.Func

	// KeyWithoutTag makes messages with the same key duplicates even if their tags differ. Leave it off if tags are
	// events that must all run, such as created and paid.
	KeyWithoutTag bool

	MissingKey key.Missing  // what happens to a message without a business key; zero: key.MissingDefault
	Policy     dedup.Policy // the lease, the retention and other limits; its BusyWait is 1 s if it is 0

	// Topics overrides the fields above for single topics. A topic inherits each field that it leaves zero.
	// Run checks the key settings of these topics at its start, and those of other topics at their first message.
	Topics []key.Topic

	Logger *slog.Logger // nil: Guard.Logger, or else slog.Default(); two different loggers are refused

	// OneTry is for brokers that redeliver by themselves, such as RabbitMQ and JetStream. Call [Listener.Try] instead of
	// Handle, and leave DeadLetter nil.
	OneTry bool

	// DeadLetter gets a message that has used up its retries or whose error is [dedup.Permanent] or
	// [dedup.ErrConflict], and that error. Save the message, for example in another topic: it is acknowledged when
	// DeadLetter returns nil. After an error or a panic, DeadLetter is called again every second, and the handler is
	// not. A crash before the acknowledgement can pass the same message twice. DeadLetter must be safe for concurrent use.
	DeadLetter func(ctx context.Context, m Message, cause error) error

	// Retries are the pauses before a failed message runs again. Handle blocks meanwhile.
	// nil: 8 retries from 1 s to 10 min, 19 minutes in all; an empty slice: none.
	// Try returns them as Result.Delay, and repeats the last one if Policy.MaxAttempts allows more runs.
	Retries []time.Duration

	// Application is the first part of every key. Leave it empty: it is then the consumer group. Two groups with
	// the same Application and store skip each other's messages.
	Application string

	DrainTimeout time.Duration // how long Run waits for handlers when it ends; 0: 30 seconds
	NoSweep      bool          // Run deletes no expired records from a database
	Sweep        sweep.Options // how Run deletes them

	// Guard holds the observer and the timeouts.
	Guard dedup.Options
}

// shared returns the options that all listeners have.
func (o Options) shared(group string) consumer.Options {
	return consumer.Options{
		Group: group, Application: o.Application,
		Key: o.Key, Fingerprint: o.Fingerprint, KeyWithoutTag: o.KeyWithoutTag, MissingKey: o.MissingKey,
		Policy: o.Policy, Topics: o.Topics, Logger: o.Logger,
		DrainTimeout: o.DrainTimeout, NoSweep: o.NoSweep, Sweep: o.Sweep, Guard: o.Guard,
	}
}

// fitPolicy fills in the defaults of p. With BusyWait, a duplicate is skipped as soon as the first message is done.
func (o Options) fitPolicy(p dedup.Policy) dedup.Policy {
	if o.OneTry && (p.MaxAttempts == 0 || p.Mode == dedup.Shadow) {
		p.MaxAttempts = len(o.Retries) + 1
	}
	p.BusyWait = cmp.Or(p.BusyWait, time.Second)
	return p.WithDefaults()
}

// validate reports every mistake at once.
func (o Options) validate(shared consumer.Options, s store.Store) error {
	errs := []error{shared.Validate(name, s), shared.ValidateRetries(name, o.Retries)}
	if topic := shared.TopicWithoutKey(); topic != "" {
		errs = append(errs, fmt.Errorf(`%s: Options.Key is not set for %s: set it, for example to key.JSON("order.no"), `+
			"or to key.MessageID() to skip only redeliveries", name, topic))
	}
	if _, ok := store.As[store.Inspector](s); o.OneTry && s != nil && !ok {
		errs = append(errs, errors.New(name+": Options.OneTry needs a store that is a store.Inspector, to read attempts"))
	}
	if o.OneTry && o.DeadLetter != nil {
		errs = append(errs, errors.New(name+": Options.DeadLetter is never called with OneTry: leave it out, and move "+
			"the message when Try returns Result.DeadLetter"))
	}
	if !o.OneTry && o.DeadLetter == nil {
		errs = append(errs, errors.New(name+": Options.DeadLetter is nil: set a function that saves the messages "+
			"which keep failing, or set OneTry if your broker redelivers by itself"))
	}
	return errors.Join(errs...)
}
