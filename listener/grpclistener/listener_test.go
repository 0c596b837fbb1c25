package grpclistener

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func newListener(t *testing.T, group string, o Options) (*Listener, error) {
	t.Helper()
	records, err := memstore.New(memstore.Options{})
	wantError(t, err, "")
	o.Logger = slog.New(slog.DiscardHandler)
	return New(group, records, o)
}

// wantError checks that err contains the text. An empty text means no error.
func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if text == "" && err != nil {
		t.Fatal(err)
	}
	if text != "" && !strings.Contains(fmt.Sprint(err), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func succeed(context.Context, *Message) error { return nil }

func TestNewListsEveryMistake(t *testing.T) {
	for name, c := range map[string]struct {
		group   string
		options Options
		want    []string
	}{
		"the defaults":     {"billing", Options{}, []string{""}},
		"the lower limits": {"b", Options{Parallel: 1, Invisible: 10 * time.Second}, []string{""}},
		"the upper limits": {strings.Repeat("b", 255), Options{Parallel: 10_000, Invisible: 12 * time.Hour}, []string{""}},
		"no group":         {"", Options{}, []string{"group"}},
		"too little": {
			"%billing", Options{Parallel: -1, Invisible: 10*time.Second - 1},
			[]string{"the consumer group", "Options.Parallel", "Options.Invisible"},
		},
		"too much": {
			strings.Repeat("b", 256), Options{Parallel: 10_001, Invisible: 12*time.Hour + 1},
			[]string{"the consumer group", "Options.Parallel", "Options.Invisible"},
		},
		"bad names": {
			"billing", Options{Namespace: "a b", Topics: []key.Topic{{Name: "%DLQ%billing"}}},
			[]string{"Options.Namespace", "dead-letter queues cannot be consumed"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := newListener(t, c.group, c.options)
			for _, text := range c.want {
				wantError(t, err, text)
			}
		})
	}
}

func TestSubscribeRejectsMistakes(t *testing.T) {
	l, err := newListener(t, "billing", Options{})
	wantError(t, err, "")
	wantError(t, l.Subscribe("orders", "", succeed), "")
	for _, c := range []struct{ topic, filter, want string }{
		{"orders", "paid", "already has a handler"},
		{"", "*", "must be 1 to 255 letters"},
		{"%RETRY%billing_orders", "*", "retry topics"},
		{"refunds", "paid ||", "an empty tag"},
		{"refunds", "paid || *", "mixes * with tags"},
		{"refunds", "paid,refunded", "U+002C ','"},
		{"refunds", "paid｜｜refunded", "U+FF5C '｜'"},
		{"refunds", "“paid”", "U+201C '“'"},
		{"refunds", "＊", "U+FF0A '＊'"},
		{"refunds", "paid ||\u3000refunded", "invisible character U+3000"},
	} {
		wantError(t, l.Subscribe(c.topic, c.filter, succeed), c.want)
	}
	wantError(t, l.Subscribe("refunds", "*", nil), "nil")
	wantError(t, l.SubscribeTx("refunds", "*", nil), "nil")
	inTx := func(context.Context, *sql.Tx, *Message) error { return nil }
	wantError(t, l.SubscribeTx("refunds", "*", inTx), "mysqlstore")
	if len(l.subscriptions) != 1 {
		t.Errorf("got %d subscriptions, want only the first", len(l.subscriptions))
	}
	wantError(t, l.Subscribe("refunds", "order paid ||\t已支付", succeed), "")
	wantError(t, l.Subscribe("returns", SQL92("TAGS IN ('a,b', '“c”')"), succeed), "")
}

func TestFilters(t *testing.T) {
	for _, c := range []struct {
		filter, expression string
		kind               pb.FilterType
		selector           status.Selector
	}{
		{"", "*", pb.FilterType_TAG, status.Selector{}},
		{" * ", "*", pb.FilterType_TAG, status.Selector{}},
		{"created || paid", "created || paid", pb.FilterType_TAG, status.Selector{Tags: []string{"created", "paid"}}},
		{SQL92("amount > 100"), "amount > 100", pb.FilterType_SQL, status.Selector{Unknown: true}},
	} {
		s := subscription{filter: parseFilter(c.filter)}
		if s.filter.Type != c.kind || s.filter.Expression != c.expression || !reflect.DeepEqual(s.selector(), c.selector) {
			t.Errorf("%q: got %v and %+v, want %+v", c.filter, s.filter, s.selector(), c)
		}
	}
}

func TestAMessageHasTheProtocolsFields(t *testing.T) {
	born := time.Unix(1_700_000_000, 0).UTC()
	m := newMessage("orders", &pb.Message{
		Body: []byte("body"), UserProperties: map[string]string{"own": "value"},
		SystemProperties: &pb.SystemProperties{
			Tag: new("paid"), Keys: []string{"a", "b"}, MessageId: "ID", MessageGroup: new("customer"),
			BornTimestamp: timestamppb.New(born), DeliveryAttempt: proto.Int32(2), TraceContext: new("trace"),
		},
	})
	copied := m.clone()
	clear(copied.Keys)
	clear(copied.Body)
	clear(copied.Properties)
	if string(m.Body) != "body" || m.BornTime != born || m.DeliveryAttempt != 2 {
		t.Errorf("got %+v", m)
	}
	for name, want := range map[string]string{
		"KEYS": "a b", "TAGS": "paid", "UNIQ_KEY": "ID", "__SHARDINGKEY": "customer", "TRACE_CONTEXT": "trace",
		"own": "value", "absent": "",
	} {
		if got := m.GetProperty(name); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
