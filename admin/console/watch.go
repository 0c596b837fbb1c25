package console

import (
	"context"
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// A scan may take long, so only a single small call can tell a frozen store from a large or distant one. With these
// limits, a page reports a frozen store within 10 s.
const (
	probeTimeout  = 5 * time.Second
	probeInterval = 500 * time.Millisecond
)

// probe returns an error only if the store does not respond, because the page's own query shows any other failure.
func (c *console) probe(ctx context.Context) error {
	_, err := c.ping.get(context.WithoutCancel(ctx)) // Other visitors may be waiting for this call.
	if !errors.Is(ops.FailedServer(err), catalog.StoreDown) {
		return nil
	}
	return err
}

func (c *console) pingStore(ctx context.Context) (struct{}, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return struct{}{}, c.admin.Ping(ctx)
}

// watchStore sets v.ReadOnly, and gives v a request whose context ends when the store does not respond. The cause of
// that context is the store's error. stop restores the original request.
func (c *console) watchStore(v *view) (stop func()) {
	original := v.request
	ctx, cancel := context.WithCancelCause(original.Context())
	v.request = original.WithContext(ctx)
	if v.StoreErr = c.probe(ctx); v.StoreErr != nil {
		cancel(v.StoreErr)
	}
	go func() {
		for sleep.For(ctx, probeInterval) {
			if err := c.probe(ctx); err != nil {
				cancel(err)
			}
		}
	}()
	v.ReadOnly, _ = c.readOnly.get(ctx) // A deploy can change it at any time. The page's own query shows a failure.
	if cause := context.Cause(ctx); original.Context().Err() == nil {
		v.StoreErr = cause
	}
	return func() {
		cancel(nil)
		v.request = original
	}
}

// withCause replaces the error of a canceled query with the reason why ctx has ended.
func withCause(ctx context.Context, err error) error {
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return context.Cause(ctx)
	}
	return err
}
