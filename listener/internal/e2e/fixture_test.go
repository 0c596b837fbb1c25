package e2e

import (
	"log/slog"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/pushtest"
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
	eventually     = pushtest.Eventually
	skipIfShort    = pushtest.SkipIfShort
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
