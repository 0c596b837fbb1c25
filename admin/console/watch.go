package console

import (
	"context"
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// A scan may take long, so only a small query can tell a frozen store from a large one. That query reads the consumers'
// settings, which are cached for up to 3 s. With these limits, a page reports a frozen store within 10 s.
const (
	probeTimeout  = 5 * time.Second
	probeInterval = 500 * time.Millisecond
)

// probe returns why changes are turned off, if they are. A deploy can change that at any time. It returns an error
// only if the store does not respond, because the page's own query shows any other failure.
func (c *console) probe(ctx context.Context) (readOnly, _ error) {
	readOnly, err := c.readOnly.get(context.WithoutCancel(ctx)) // Other visitors may be waiting for this query.
	if !errors.Is(ops.FailedServer(err), catalog.StoreDown) {
		return readOnly, nil
	}
	return readOnly, err
}

func (c *console) readReadOnly(ctx context.Context) (reason, _ error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return c.admin.ReadOnly(ctx)
}

// watchStore sets v.ReadOnly, and gives v a request whose context ends when the store does not respond. The cause of
// that context is the store's error. stop restores the original request.
func (c *console) watchStore(v *view) (stop func()) {
	original := v.request
	ctx, cancel := context.WithCancelCause(original.Context())
	v.request = original.WithContext(ctx)
	if v.ReadOnly, v.StoreErr = c.probe(ctx); v.StoreErr != nil {
		cancel(v.StoreErr)
	}
	go func() {
		for sleep.For(ctx, probeInterval) {
			if _, err := c.probe(ctx); err != nil {
				cancel(err)
			}
		}
	}()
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
