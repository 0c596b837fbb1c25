package open

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/loglimit"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// LogTo sends the logs of the RocketMQ, Redis and MySQL clients to l, or to slog.Default() if l is nil. It sets global
// variables in those clients, so call it once, before using the rest of this package. Repeated lines from the Redis or
// MySQL client are logged once every ten seconds, with a count of the suppressed lines.
func LogTo(l *slog.Logger) {
	if l == nil {
		l = slog.Default()
	}
	listener.LogTo(l)
	redis.SetLogger(newClientLog(l))
	_ = mysql.SetLogger(newClientLog(l)) // fails only for a nil logger
}

// clientLog writes the log lines of the Redis or MySQL client as warnings, and suppresses repeats. While a server is
// down, go-redis logs several times a second.
type clientLog struct {
	log     *slog.Logger
	limiter loglimit.Limiter[string]
}

func newClientLog(l *slog.Logger) *clientLog { return &clientLog{log: l} }

func (l *clientLog) Printf(ctx context.Context, format string, v ...any) {
	l.warn(ctx, format, "redis client: "+connect.WithoutArguments(fmt.Sprintf(format, v...)))
}

// Print implements the logger of the MySQL driver. The first argument, a source position, identifies repeats.
func (l *clientLog) Print(v ...any) {
	l.warn(context.Background(), fmt.Sprint(v[:min(1, len(v))]...), "mysql client: "+fmt.Sprint(v...))
}

// warn logs a line, unless a line of the same kind was logged within the last ten seconds.
func (l *clientLog) warn(ctx context.Context, kind, text string) {
	if attrs, allowed := l.limiter.Allow(kind); allowed {
		l.log.LogAttrs(ctx, slog.LevelWarn, text, attrs...)
	}
}
