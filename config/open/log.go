package open

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// LogTo sends the logs of the RocketMQ, Redis and MySQL clients to l, or to slog.Default()
// if l is nil. Call it once, before anything else of this package: it sets globals of the
// clients. If the Redis or the MySQL client repeats a line, it is logged once in ten seconds
// with the number of lines left out.
func LogTo(l *slog.Logger) {
	if l == nil {
		l = slog.Default()
	}
	listener.LogTo(l)
	redis.SetLogger(&redisLog{clientLog{log: l}})
	_ = mysql.SetLogger(&mysqlLog{clientLog{log: l}}) // fails only for a nil logger
}

// repeatEvery is the shortest time between two log lines about the same failure. While a server is down, go-redis
// logs several times a second.
const repeatEvery = 10 * time.Second

// clientLog writes the log lines of the Redis or MySQL client as warnings, and suppresses repeats.
type clientLog struct {
	log *slog.Logger

	mu    sync.Mutex
	kinds map[string]*failure // guarded by mu
}

type failure struct {
	shown      time.Time
	suppressed int // lines left out since the last one was shown
}

type redisLog struct{ clientLog }

// Printf implements the logger of go-redis.
func (l *redisLog) Printf(ctx context.Context, format string, v ...any) {
	l.warn(ctx, format, "redis client: "+fmt.Sprintf(format, v...))
}

type mysqlLog struct{ clientLog }

// Print implements the logger of the MySQL driver. The first argument, a source position, identifies repeats.
func (l *mysqlLog) Print(v ...any) {
	l.warn(context.Background(), fmt.Sprint(v[:min(1, len(v))]...), "mysql client: "+fmt.Sprint(v...))
}

// warn logs a line, unless a line of the same kind was logged within the last ten seconds.
func (l *clientLog) warn(ctx context.Context, kind, text string) {
	suppressed, ok := l.allow(kind)
	if !ok {
		return
	}
	var attrs []any
	if suppressed > 0 {
		attrs = append(attrs, "suppressed", suppressed)
	}
	l.log.WarnContext(ctx, text, attrs...)
}

// allow reports whether a line of this kind may be logged now, and how many were suppressed since the last one.
func (l *clientLog) allow(kind string) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.kinds[kind]
	if f != nil && time.Since(f.shown) < repeatEvery {
		f.suppressed++
		return 0, false
	}
	if f != nil {
		suppressed = f.suppressed
	}
	if l.kinds == nil {
		l.kinds = map[string]*failure{}
	}
	l.kinds[kind] = &failure{shown: time.Now()}
	return suppressed, true
}
