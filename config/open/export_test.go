package open

import (
	"context"
	"log/slog"
)

// What tests look at from outside.
var (
	ConsumerOptions = consumerOptions
	ListenerOptions = listenerOptions
)

// RedisLog is what go-redis logs to.
func RedisLog(l *slog.Logger) interface {
	Printf(ctx context.Context, format string, v ...any)
} {
	return newClientLog(l)
}

// MySQLLog is what the driver of MySQL logs to.
func MySQLLog(l *slog.Logger) interface{ Print(v ...any) } { return newClientLog(l) }
