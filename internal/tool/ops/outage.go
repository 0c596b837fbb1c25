package ops

import (
	"context"
	"errors"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// FailedServer returns a sentence that names the server which has caused err, or nil if no server has.
func FailedServer(err error) catalog.Text {
	_, ofStore := errors.AsType[*store.Error](err)
	switch {
	case errors.Is(err, catalog.CacheDown):
		return catalog.CacheFailed
	case ofStore && store.ErrorClassOf(err) == store.NotRetryable:
		return catalog.StoreRejects
	case ofStore:
		return catalog.StoreDown
	case IsBrokerRead(err), errors.Is(err, catalog.Unsent):
		return catalog.BrokerFailed
	}
	return nil
}

// IsBrokerRead reports whether err comes from reading the broker. A change reads the broker before it writes a key.
func IsBrokerRead(err error) bool {
	_, marked := errors.AsType[brokerError](err)
	return marked
}

// brokerError marks an error without changing its text. The brokers' clients have no error type in common.
type brokerError struct{ error }

func (e brokerError) Unwrap() error { return e.error }

// markingBroker marks the errors of the calls that find messages.
type markingBroker struct{ inspect.Broker }

func (b markingBroker) Queues(ctx context.Context, topic string) ([]inspect.Queue, error) {
	queues, err := b.Broker.Queues(ctx, topic)
	return queues, markBrokerError(err)
}

func (b markingBroker) Read(ctx context.Context, ranges []inspect.Range, visit func(inspect.Message) bool) error {
	return markBrokerError(b.Broker.Read(ctx, ranges, visit))
}

func (b markingBroker) LookUp(ctx context.Context, topic string, ids []string, visit func(inspect.Message) bool) error {
	return markBrokerError(b.Broker.LookUp(ctx, topic, ids, visit))
}

func markBrokerError(err error) error {
	if err == nil || errors.Is(err, catalog.OnlyListed) { // That is a limit of dedupctl, and no failure.
		return err
	}
	return brokerError{err}
}
