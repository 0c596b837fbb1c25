package txwatch_test

import (
	"context"
	"database/sql/driver"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore/internal/txwatch"
)

type silentServer struct{ driver.Connector }

func (silentServer) Connect(ctx context.Context) (driver.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// See https://github.com/go-mysql-org/go-mysql/pull/861.
func TestASilentHandshakeEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if _, err := txwatch.Connector(silentServer{}, nil).Connect(t.Context()); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
	})
}
