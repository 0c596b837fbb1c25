package consume

import (
	"context"
	"fmt"
	"net/http"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// serveProbes serves the consumer's /healthz and /readyz at the address of --probes until stop is called.
func (o *consumeCommand) serveProbes(ctx context.Context) (stop func() error, err error) {
	if o.probesAddress == "" {
		return func() error { return nil }, nil
	}
	at, stop, err := cli.Listen(ctx, o.probesAddress, http.HandlerFunc(o.probe))
	if err != nil {
		return nil, fmt.Errorf("--probes: %w", err)
	}
	o.Log.Info(fmt.Sprintf("dedupctl: serving probes at http://%s/healthz and /readyz", at))
	return stop, nil
}

// probe passes a request to the listener's probes. While the store is being opened there is no listener yet, and
// the process is alive but not ready.
func (o *consumeCommand) probe(w http.ResponseWriter, r *http.Request) {
	if probes := o.probes.Load(); probes != nil {
		(*probes).ServeHTTP(w, r)
		return
	}
	consumer.Probes(func() bool { return false }).ServeHTTP(w, r)
}
