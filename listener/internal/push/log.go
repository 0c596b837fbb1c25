package push

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/rlog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// levelFatal is the level of the client's fatal messages. The client's own logger exits the
// process after one; this one only logs it.
const levelFatal = slog.LevelError + 4

// NewLogger adapts a slog.Logger to the logging interface of the RocketMQ client.
//
// Client bug: the client logs whole messages with their bodies (TestClientLogsMessageBodies).
func NewLogger(l *slog.Logger) rlog.Logger {
	if l == nil {
		l = slog.Default()
	}
	return slogAdapter{l.Handler()}
}

type slogAdapter struct{ handler slog.Handler }

var _ rlog.Logger = slogAdapter{}

func (b slogAdapter) Debug(msg string, fields map[string]any)   { b.log(slog.LevelDebug, msg, fields) }
func (b slogAdapter) Warning(msg string, fields map[string]any) { b.log(slog.LevelWarn, msg, fields) }
func (b slogAdapter) Fatal(msg string, fields map[string]any)   { b.log(levelFatal, msg, fields) }
func (b slogAdapter) Level(string)                              {}
func (b slogAdapter) OutputPath(string) error                   { return nil }

// Info logs at the debug level, because the client writes such a line for each queue every five seconds.
func (b slogAdapter) Info(msg string, fields map[string]any) { b.log(slog.LevelDebug, msg, fields) }

func (b slogAdapter) Error(msg string, fields map[string]any) {
	level := slog.LevelError
	if isProbe(fields) {
		level = slog.LevelDebug
	}
	b.log(level, msg, fields)
}

// isProbe reports whether a line is about the message that txmsg rolls back on purpose.
func isProbe(fields map[string]any) bool {
	m, _ := fields["message"].(*primitive.Message)
	return m != nil && m.GetProperty(rmq.TxProperty) == rmq.TxProbe
}

func (b slogAdapter) log(level slog.Level, msg string, fields map[string]any) {
	ctx := context.Background()
	if !b.handler.Enabled(ctx, level) || (msg == "" && len(fields) == 0) {
		return
	}
	var caller [1]uintptr
	runtime.Callers(4, caller[:]) // skips Callers, log, the level's method and rlog's function
	r := slog.NewRecord(time.Now(), level, strings.TrimSpace(redact(msg)), caller[0])
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		r.AddAttrs(slog.Attr{Key: name, Value: loggable(fields[name])})
	}
	_ = b.handler.Handle(ctx, r) // there is nowhere to report a failure to log
}

// loggable converts a field of the client's log to a value that cannot contain a message body or properties. For an
// unknown type it keeps only the type name.
func loggable(v any) slog.Value {
	if rv := reflect.ValueOf(v); !rv.IsValid() || (rv.Kind() == reflect.Pointer && rv.IsNil()) {
		return slog.StringValue("nil")
	}
	switch v := v.(type) {
	case *primitive.MessageExt:
		return messages(1, v)
	case []*primitive.MessageExt:
		return messages(len(v), v...)
	case *primitive.Message:
		return slog.GroupValue(slog.Int("count", 1), slog.String("topic", v.Topic))
	case []*primitive.Message:
		return slog.GroupValue(slog.Int("count", len(v)))
	case string:
		return slog.StringValue(redact(v))
	case error:
		return slog.StringValue(redact(fmt.Sprint(v))) // Sprint recovers if the Error method panics.
	case interface{ AddrList() []string }: // the client's name servers
		return slog.AnyValue(v.AddrList())
	case time.Time, time.Duration, []string:
		return slog.AnyValue(v)
	case *primitive.MessageQueue, []*primitive.MessageQueue, primitive.MessageQueue, net.Addr:
		return slog.StringValue(fmt.Sprint(v))
	case interface{ Load() int64 }: // the client's atomic counters
		return slog.Int64Value(v.Load())
	}
	return basic(v)
}

func basic(v any) slog.Value {
	switch kind := reflect.TypeOf(v).Kind(); {
	case kind == reflect.Bool || (reflect.Int <= kind && kind <= reflect.Float64):
		if named, ok := v.(fmt.Stringer); ok {
			return slog.StringValue(named.String())
		}
		return slog.AnyValue(v)
	case kind == reflect.String:
		return slog.StringValue(redact(reflect.ValueOf(v).String()))
	}
	return slog.StringValue(fmt.Sprintf("(%T)", v))
}

// messages summarizes a list of messages for the log: their count, their topic and the first eight IDs.
func messages(count int, list ...*primitive.MessageExt) slog.Value {
	const most = 8
	ids := make([]string, 0, min(count, most))
	topic := ""
	for _, m := range list[:min(count, most)] {
		if m != nil {
			ids = append(ids, m.MsgId)
			topic = m.Topic
		}
	}
	return slog.GroupValue(slog.Int("count", count), slog.String(rlog.LogKeyTopic, topic),
		slog.Any(rlog.LogKeyMessageId, ids))
}

// redact cuts a log text where the client has printed a message's body or a request's header fields, which can
// include the signature. The JSON decoder quotes those fields if it cannot read them. URLs are reduced to their scheme
// and host, because the address of an HTTP resolver can contain a password or a token.
func redact(text string) string {
	for _, mark := range []string{", body=", ", ExtFields: ", " byte of ...|"} {
		if i := strings.Index(text, mark); i >= 0 {
			text = text[:i] + mark + "withheld"
		}
	}
	if strings.Contains(text, "://") {
		return errortext.Attr("", errors.New(text)).Value.String()
	}
	return text
}
