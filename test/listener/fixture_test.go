package listener

import (
	"context"
	"log/slog"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// These are short names for the helpers of package pushtest.
var (
	errBoom        = pushtest.ErrBoom
	delivered      = pushtest.Delivered
	orders         = pushtest.Orders
	consume        = pushtest.Consume
	want           = pushtest.Want
	succeed        = pushtest.Succeed
	skipRacyClient = pushtest.SkipRacyClient
)

const (
	success = consumer.ConsumeSuccess
	retry   = consumer.ConsumeRetryLater
)

// fixture is a listener without a broker, and the recorder of its events. It takes the key from KEYS.
type fixture struct {
	*listener.DedupConcurrentListener
	recorder
}

func newFixture(t *testing.T, s store.Store, o listener.Options) *fixture {
	t.Helper()
	f := new(fixture)
	o.Key = key.Keys()
	o.Guard.Logger = slog.New(slog.DiscardHandler)
	o.Guard.Observer = &f.recorder
	var err error
	f.DedupConcurrentListener, err = listener.NewDedupConcurrentListener("billing", s, o)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// longTimeouts returns the options of a guard without a log, whose store calls outlast the stalls of a slow machine.
func longTimeouts() dedup.Options {
	return dedup.Options{Logger: slog.New(slog.DiscardHandler), CallTimeout: wait.Limit}
}

// drainAndStop drains a listener and stops its consumer c, also if the listener was never started. It needs no store.
func drainAndStop(l listener.Listener, c listener.Stopper) error {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	_ = l.Attach(ended, c) // Close stops c although this call fails.
	return l.Close()
}
