package rmqtest

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Options configures a broker. The zero value is ready to use.
type Options struct {
	// Port is the TCP port on 127.0.0.1. The default is any free port.
	Port int

	// DelayLevels holds the delay for each level, starting at level 1. The defaults are 1000 times shorter than
	// RocketMQ's: 1ms, 5ms, 10ms, 30ms, 60ms … 7.2s. Set the same DelayLevels in the listener's options.
	DelayLevels []time.Duration

	// Queues is the number of queues in a topic that is created automatically by its first message. It must be between 1
	// and 1024. The default is 4.
	Queues int

	// CheckAfter is how long the broker waits for a transaction to end before it checks back with the producer, and the
	// interval between checks. The default is 200ms. The message is dropped when its property
	// TRANSACTION_CHECK_TIMES, which counts the checks, has reached 15. A commit that arrives after the next check
	// publishes the message but does not end the checks, so a slow producer causes duplicates.
	CheckAfter time.Duration

	// Only the tests of this package set the following fields.
	lockExpiry time.Duration // how long an orderly consumer holds a queue without renewing its lock
	maxBytes   int64         // the limit for all stored messages
}

const maxQueues = 1024

func (o Options) withDefaults() Options {
	o.DelayLevels = slices.Clone(o.DelayLevels)
	if len(o.DelayLevels) == 0 {
		for _, d := range settings.RocketMQDelayLevels() {
			o.DelayLevels = append(o.DelayLevels, d/1000)
		}
	}
	o.Queues = cmp.Or(o.Queues, 4)
	o.CheckAfter = cmp.Or(o.CheckAfter, 200*time.Millisecond)
	o.lockExpiry = cmp.Or(o.lockExpiry, time.Minute)
	o.maxBytes = cmp.Or(o.maxBytes, 256<<20)
	return o
}

func (o Options) validate() error {
	var errs []error
	reject := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if o.Port < 0 || o.Port > math.MaxUint16 {
		reject("Port is %d, but must be between 1 and %d, or 0 for any free port", o.Port, math.MaxUint16)
	}
	for i, d := range o.DelayLevels {
		if d <= 0 {
			reject("DelayLevels[%d] is %v, but must be positive", i, d)
		}
	}
	if o.Queues < 1 || o.Queues > maxQueues {
		reject("Queues is %d, but must be between 1 and %d, or 0 for the default of 4", o.Queues, maxQueues)
	}
	if o.CheckAfter < 0 {
		reject("CheckAfter is %v, but must be positive, or 0 for the default of 200ms", o.CheckAfter)
	}
	return errors.Join(errs...)
}
