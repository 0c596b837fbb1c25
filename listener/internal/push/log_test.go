package push_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/rlog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/earlytest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

const secret = "s3cr3t"

func secretMessage(id string) *primitive.MessageExt {
	m := pushtest.Delivered("orders", secret, 0)
	m.WithProperty("TOKEN", secret)
	m.MsgId = id
	m.TransactionId = secret
	m.Queue = &primitive.MessageQueue{Topic: "orders"}
	return m
}

// logged returns the single line that log writes, decoded and raw.
func logged(t *testing.T, log func(rlog.Logger)) (map[string]any, string) {
	t.Helper()
	var out bytes.Buffer
	log(push.NewLogger(slog.New(slog.NewJSONHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))))
	line := map[string]any{}
	if err := json.Unmarshal(out.Bytes(), &line); err != nil {
		t.Fatalf("%v in %q", err, out.String())
	}
	return line, out.String()
}

// secretFields returns log fields that each contain the secret in a different way.
func secretFields() map[string]any {
	m := secretMessage("U1")
	return map[string]any{
		"message":                  m,
		"messages":                 []*primitive.MessageExt{m, secretMessage("U2"), nil},
		"nothing":                  []*primitive.MessageExt{},
		"half message":             &m.Message,
		"batch":                    []*primitive.Message{&m.Message},
		"text of a message":        m.String(),
		"text within text":         "sent " + m.Message.String() + " twice",
		"named text":               named(m.String()),
		"error with a message":     fmt.Errorf("cannot send %v", m),
		"text of a request":        "Code: 10, opaque: 1, Remark: , ExtFields: map[properties:" + secret + "]",
		"bytes":                    []byte(secret),
		"map":                      map[string]string{"TOKEN": secret},
		"unknown struct":           struct{ Body string }{secret},
		"pointer to unknown":       &struct{ Msg *primitive.MessageExt }{m},
		"list of anything":         []any{m, secret},
		"unknown type with String": stringer{secret},
		"credentials":              primitive.Credentials{AccessKey: secret, SecretKey: secret},
		"address of a resolver":    "https://user:" + secret + "@example.com/nsaddr?token=" + secret,
		"error of a resolver":      &url.Error{Op: "Get", URL: "https://example.com/?token=" + secret, Err: pushtest.ErrBoom},
		"damaged header":           errors.New("ReadString: invalid, error found in #10 byte of ...|" + secret + "|..."),
	}
}

func TestClientLoggerNeverShowsMessages(t *testing.T) {
	t.Parallel()
	for name, value := range secretFields() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, raw := logged(t, func(l rlog.Logger) { l.Warning("consume error", map[string]any{"field": value}) })
			if strings.Contains(raw, secret) {
				t.Errorf("got the secret in %s", raw)
			}
		})
	}
	_, raw := logged(t, func(l rlog.Logger) { l.Error("cannot send "+secretMessage("U1").String(), nil) })
	if strings.Contains(raw, secret) || !strings.Contains(raw, "cannot send") {
		t.Errorf("got %s, want the text without the message", raw)
	}
}

type named string

type stringer struct{ text string }

func (s stringer) String() string { return s.text }

type brokenError struct{}

func (brokenError) Error() string { panic("no cause") }

type nameServers struct{}

func (nameServers) AddrList() []string { return []string{"a:9876"} }

func TestClientLoggerIdentifiesMessages(t *testing.T) {
	t.Parallel()
	pull := make([]*primitive.MessageExt, 32)
	for i := range pull {
		pull[i] = secretMessage(fmt.Sprintf("U%d", i))
	}
	line, _ := logged(t, func(l rlog.Logger) { l.Warning("consume error", map[string]any{rlog.LogKeyMessages: pull}) })
	got := fmt.Sprint(line["messages"])
	if want := "map[count:32 msgId:[U0 U1 U2 U3 U4 U5 U6 U7] topic:orders]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestClientLoggerKeepsHarmlessFields(t *testing.T) {
	t.Parallel()
	var counter atomic.Int64
	counter.Store(5)
	queue := &primitive.MessageQueue{Topic: "orders", BrokerName: "b", QueueId: 1}
	var none *primitive.MessageExt
	var noError *primitive.MQClientErr
	for _, c := range []struct {
		value any
		want  string
	}{
		{"text", "text"}, {7, "7"}, {int64(8), "8"}, {true, "true"}, {nil, "nil"}, {none, "nil"}, {noError, "nil"},
		{errors.New("broken"), "broken"}, {time.Second, "1e+09"}, {[]string{"a", "b"}, "[a b]"},
		{consumer.Clustering, "Clustering"}, {&counter, "5"},
		{queue, "MessageQueue [topic=orders, brokerName=b, queueId=1]"},
		{&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9}, "127.0.0.1:9"},
		{[]byte("x"), "([]uint8)"}, {1.5, "1.5"}, {named("text"), "text"}, {time.Time{}, "0001-01-01T00:00:00Z"},
		{*queue, "{orders b 1}"}, {[]*primitive.MessageQueue{queue}, "[" + queue.String() + "]"},
		{&primitive.Message{Topic: "orders"}, "map[count:1 topic:orders]"}, {[]*primitive.Message{{}, {}}, "map[count:2]"},
		{secretMessage("U1"), "map[count:1 msgId:[U1] topic:orders]"}, {", body=" + secret, ", body=withheld"},
		{brokenError{}, "%!v(PANIC=Error method: no cause)"}, {nameServers{}, "[a:9876]"},
	} {
		line, _ := logged(t, func(l rlog.Logger) { l.Info("", map[string]any{"field": c.value}) })
		if got := fmt.Sprint(line["field"]); got != c.want {
			t.Errorf("%T: got %s, want %s", c.value, got, c.want)
		}
	}
}

func TestClientLoggerKeepsLevelsAndNeverExits(t *testing.T) {
	t.Parallel()
	for want, log := range map[string]func(rlog.Logger){
		"DEBUG":   func(l rlog.Logger) { l.Debug("x", nil) },
		"WARN":    func(l rlog.Logger) { l.Warning(" x\n", nil) },
		"ERROR":   func(l rlog.Logger) { l.Error("x", map[string]any{"message": new(primitive.Message)}) },
		"ERROR+4": func(l rlog.Logger) { l.Fatal("x", nil) },
	} {
		if line, _ := logged(t, log); line["level"] != want || line["msg"] != "x" {
			t.Errorf("got %v, want level %s and message x", line, want)
		}
	}
}

func TestClientLoggerLeavesLevelAndOutputToTheHandler(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	l := push.NewLogger(slog.New(slog.NewTextHandler(&out, nil)))
	l.Level("debug")
	l.Debug("quiet", map[string]any{"field": 1})
	l.Info("routine", nil)
	l.Warning("", nil)
	if err := l.OutputPath(t.TempDir() + "/x.log"); err != nil || out.Len() != 0 {
		t.Errorf("got %v and output %q, want neither", err, out.String())
	}
}

// viaRlog stands in for the client's own logging function, one frame deep.
//
//go:noinline
func viaRlog(l rlog.Logger) { l.Warning("x", nil) }

func TestClientLoggerReportsTheCallersLine(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	l := push.NewLogger(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{AddSource: true})))
	_, _, line, _ := runtime.Caller(0)
	viaRlog(l)
	if want := fmt.Sprintf("log_test.go:%d ", line+1); !strings.Contains(out.String(), want) {
		t.Errorf("got %s, want source %s", out.String(), want)
	}
}

func TestTheRollbackOfAProbeIsNotLoggedAsAnError(t *testing.T) {
	probe := primitive.NewMessage("next", nil)
	probe.WithProperty(rmq.TxProperty, rmq.TxProbe)
	line, _ := logged(t, func(l rlog.Logger) { l.Error("state unexpected", map[string]any{"message": probe}) })
	if line["level"] != "DEBUG" {
		t.Errorf("the client's error is logged as %v, want DEBUG", line)
	}
	out := outputOf(t, func() { rlog.Error("state unexpected", map[string]any{"message": probe}) })
	if !strings.Contains(out, `level=info msg="txmsg has rolled back`) {
		t.Errorf("got %s from the built-in logger, want no error", out)
	}
}

// startTwoListeners creates two consumers, and starts their listeners, which log to standard output.
func startTwoListeners(t *testing.T) {
	broker := rmqtest.Start(t)
	for _, group := range []string{"billing", "shipping"} {
		records, err := memstore.New(memstore.Options{})
		o := listener.Options{Logger: slog.New(slog.NewTextHandler(os.Stdout, nil))}
		l, errListener := listener.NewDedupConcurrentListener(group, records, o)
		if err := errors.Join(err, errListener, broker.CreateTopic(group, 1)); err != nil {
			t.Fatal(err)
		}
		c, err := l.NewPushConsumer(consumer.WithNameServer([]string{broker.NameServer()}))
		if err != nil {
			t.Fatal(err)
		}
		succeed := func(context.Context, *primitive.MessageExt) error { return nil }
		if err := c.Subscribe(group, listener.Tags(), l.Each(succeed)); err != nil {
			t.Fatal(err)
		}
		wait.UntilSuccess(t, "start the consumer", c.Start)
	}
}

func TestTheBuiltInLoggerHidesTheBodyOfAFailedMessage(t *testing.T) {
	pushtest.SkipRacyClient(t, "Shutdown")
	out := outputOf(t, func() {
		f := newFixture(t, "a", "b")
		f.start(returning(consumer.ConsumeSuccess, pushtest.ErrBoom))
		f.wantCalls("a", "b")
	})
	if strings.Contains(out, secret) || !strings.Contains(out, "topic=orders msgId=") {
		t.Errorf("got the log %s, want the message's ID but not its body", out)
	}
}

func TestTheProgramsLogSettingsApplyWithoutLogTo(t *testing.T) {
	const debug, info, warning = `level=debug msg="a line`, `level=info msg="a line`, `level=warning msg="a line`
	const own, advice = "own logger: a line", "call listener.LogTo"
	for name, c := range map[string]struct {
		env   string
		setUp func(*testing.T)
		want  []string
	}{
		"no setting":           {want: []string{info, warning}},
		"the variable":         {env: "ROCKETMQ_GO_LOG_LEVEL=debug", want: []string{debug, info, warning}},
		"a level in init":      {env: earlytest.Action + "=level", want: []string{warning}},
		"a level in main":      {setUp: func(*testing.T) { rlog.SetLogLevel("warn") }, want: []string{warning}},
		"a logger in init":     {env: earlytest.Action + "=logger", want: []string{own, secret, advice}},
		"a logger in main":     {setUp: func(*testing.T) { earlytest.SetLogger() }, want: []string{own, secret, advice}},
		"a file for the lines": {setUp: logToFile, want: []string{"in the file", info, warning}},
		"a goroutine from init": {
			env: earlytest.Action + "=log", setUp: func(*testing.T) { <-earlytest.Logged }, want: []string{info, warning},
		},
	} {
		t.Run(name, func(t *testing.T) {
			out := outputOf(t, func() {
				if c.setUp != nil {
					c.setUp(t)
				}
				startTwoListeners(t)
				for _, log := range []func(string, map[string]any){rlog.Debug, rlog.Info, rlog.Warning} {
					log("a line with "+secretMessage("U1").String(), secretFields())
				}
			}, strings.Fields(c.env)...)
			for _, text := range []string{debug, info, warning, own, secret, advice, "in the file"} {
				if got, want := strings.Contains(out, text), slices.Contains(c.want, text); got != want {
					t.Errorf("the output has %q: got %v, want %v\n%.2000s", text, got, want, out)
				}
			}
			if n := strings.Count(out, advice); n > 1 {
				t.Errorf("got %d warnings about the logger, want at most one", n)
			}
		})
	}
}

// logToFile sends the client's log to a file, and prints that file when the test ends.
func logToFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "client.log")
	if err := rlog.SetOutputPath(path); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if lines, err := os.ReadFile(path); err == nil {
			fmt.Println("in the file:", string(lines))
		}
	})
}

func TestLogTo(t *testing.T) {
	out := outputOf(t, func() {
		listener.LogTo(slog.New(slog.NewTextHandler(os.Stdout, nil)))
		push.NewLogger(nil).Warning("to the default logger", nil)
		rlog.Fatal("still alive", nil)
		rlog.Error("failed", map[string]any{"message": secretMessage("U1")})
		startTwoListeners(t)
	})
	for _, want := range []string{`level=ERROR+4 msg="still alive"`, "message.msgId=[U1]", "to the default logger"} {
		if !strings.Contains(out, want) {
			t.Errorf("got %s, want %q in it", out, want)
		}
	}
	if strings.Contains(out, secret) || strings.Contains(out, "listener.LogTo") {
		t.Errorf("got %s, want neither the secret nor the warning about the logger", out)
	}
}
