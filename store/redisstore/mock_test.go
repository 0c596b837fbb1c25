package redisstore_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// exchange is a command that a mock expects, and its reply. The command is given by its first words. A script is given
// by its name in ScriptNames and the arguments after the owner ID.
type exchange struct{ command, reply string }

// These are replies in the Redis protocol.
const (
	noReply  = ""
	nilReply = "$-1\r\n"
	busy     = "-BUSY try later\r\n"     // is not retried
	tryAgain = "-TRYAGAIN try later\r\n" // is retried
	readOnly = "-READONLY replica\r\n"   // is retried on a new connection
)

func textReply(text string) string { return bulk(text, true) }

func intReply(n int64) string { return fmt.Sprintf(":%d\r\n", n) }

func arrayReply(replies ...string) string {
	return fmt.Sprintf("*%d\r\n%s", len(replies), strings.Join(replies, ""))
}

func numbers(all ...int64) string {
	var replies []string
	for _, n := range all {
		replies = append(replies, intReply(n))
	}
	return arrayReply(replies...)
}

// mock is a Store over a server that expects certain commands in order. It is for replies and failures that a real
// server does not give on demand, and needs fake time.
type mock struct {
	opened
	t      *testing.T
	server *fakeServer
	client *mockClient

	// server.mu guards what follows.
	expected   []exchange
	copies     []string // the commands that have copied a marker, which run in the background
	copyReply  string
	probeReply *string // if set, the reply to the commands that test the fast path
}

// mockClient counts how often it is told to reload the slot map.
type mockClient struct {
	*redis.Client
	reloads atomic.Int32
}

func (c *mockClient) ReloadState(context.Context) { c.reloads.Add(1) }

// mockCluster is a cluster client with one master and one retry.
type mockCluster struct {
	*mockClient
	err error // of MasterForKey
}

func (mockCluster) Options() *redis.ClusterOptions {
	return &redis.ClusterOptions{ReadTimeout: time.Second / 2, WriteTimeout: time.Second, MaxRedirects: 1}
}

func (c mockCluster) MasterForKey(context.Context, string) (*redis.Client, error) {
	if c.err != nil {
		return nil, c.err
	}
	return c.Client, nil
}

// opener creates the Store of a mock.
type opener func(*mockClient) (*redisstore.Store, error)

func withOptions(o redisstore.Options) opener {
	return func(c *mockClient) (*redisstore.Store, error) { return redisstore.New(c, o) }
}

func clusterStore(errMaster error) opener {
	return func(c *mockClient) (*redisstore.Store, error) {
		c.Options().ContextTimeoutEnabled = false
		return redisstore.New(mockCluster{c, errMaster}, redisstore.Options{})
	}
}

// impatientStore stops waiting for a reply before its client does.
func impatientStore(c *mockClient) (*redisstore.Store, error) {
	c.Options().ContextTimeoutEnabled = false
	return redisstore.New(c, redisstore.Options{MinLease: 3 * time.Second})
}

func javaStore(c *mockClient) (*redisstore.Store, error) {
	return redisstore.NewJavaCompatible(c, redisstore.Options{})
}

var (
	plainStore   = withOptions(redisstore.Options{})
	compactStore = withOptions(redisstore.Options{Compact: fewKeys})
)

func newMock(t *testing.T, open opener) *mock {
	t.Helper()
	m := &mock{t: t, server: newFakeServer(), copyReply: numbers(0, 0, 0)}
	m.server.override = m.respond
	m.client = &mockClient{Client: m.server.client(t)}
	s, err := open(m.client)
	if err != nil {
		t.Fatal(err)
	}
	m.opened = singleOf(s)
	return m
}

func (m *mock) respond(args []string) (reply string, ok bool) {
	probe := args[0] == "set" && strings.Contains(args[1], "{check:")
	if probe && m.probeReply != nil {
		return *m.probeReply, true
	}
	if probe || args[0] == "hello" || args[0] == "client" {
		return "", false
	}
	command := strings.Join(args, " ")
	if args[0] == "evalsha" {
		command = strings.Join(slices.Concat([]string{redisstore.ScriptNames[args[1]]}, args[5:]), " ")
		if strings.HasPrefix(args[3], "dedup:compact:{") {
			m.copies = append(m.copies, command)
			return m.copyReply, true
		}
	}
	if len(m.expected) == 0 || !strings.HasPrefix(command+" ", m.expected[0].command+" ") {
		m.t.Errorf("got the command %.200q, want %q", command, m.expected)
		return busy, true
	}
	reply = m.expected[0].reply
	m.expected = m.expected[1:]
	return reply, true
}

// operation calls the Store of a mock.
type operation func(*mock) (any, error)

// failure describes a [store.Error].
type failure struct {
	op    string
	class store.ErrorClass
}

// expect checks that op sends exactly the expected commands, and ends with want: a result, an error or a failure.
func (m *mock) expect(op operation, want any, expected ...exchange) {
	m.t.Helper()
	m.server.mu.Lock()
	m.expected = expected
	m.server.mu.Unlock()
	got, err := op(m)
	if e, ok := errors.AsType[*store.Error](err); ok {
		got = failure{e.Op, e.Class}
	} else if err != nil {
		got = err
	}
	if !reflect.DeepEqual(got, want) {
		m.t.Errorf("got %+v (error: %v), want %+v", got, err, want)
	}
	if err := m.Wait(m.t.Context()); err != nil {
		m.t.Error(err)
	}
	synctest.Wait()
	if len(m.expected) > 0 {
		m.t.Errorf("these commands were not sent: %q", m.expected)
	}
}

// mockCases holds the result that an operation must have after some exchanges, by the name of the case.
type mockCases map[string]struct {
	want      any
	exchanges []exchange
}

func (cases mockCases) run(t *testing.T, open opener, op operation) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newMock(t, open).expect(op, c.want, c.exchanges...) })
		})
	}
}

// All operations use this key, owner and fingerprint.
var (
	mockKey   = store.Key{Application: "app", Topic: "orders", Tag: "paid", ID: "1"}
	mockName  = "dedup:{app:orders:paid:1}"
	mockOwner = store.Owner{3: 1}
)

const mockFingerprint = 5<<32 | 7

func (m *mock) claim() (any, error) { return m.Claim(m.t.Context(), request(mockKey, mockOwner)) }

func (m *mock) renew() (any, error) {
	return nil, renewAll(m.t.Context(), m.opened, []store.Renewal{{Key: mockKey, Owner: mockOwner}})[0]
}

func (m *mock) complete() (any, error) {
	all := []store.Settlement{
		{Key: mockKey, Owner: mockOwner, End: store.Complete, Retention: time.Hour, Fingerprint: mockFingerprint},
	}
	m.Settle(m.t.Context(), all)
	return all[0].Result, all[0].Err
}

func (m *mock) lookUp() (any, error) {
	all := []store.DoneQuery{{Key: mockKey, ExpiresIn: time.Minute}} // The Store must overwrite an earlier result.
	m.Store.LookUp(m.t.Context(), all)
	return all[0].ExpiresIn, all[0].Err
}

func (m *mock) get() (any, error) { return m.Get(m.t.Context(), mockKey) }

func (m *mock) forget() (any, error) { return nil, m.Forget(m.t.Context(), mockKey) }

func (m *mock) scan() (any, error) { return m.Scan(m.t.Context(), store.Query{Limit: 1}) }

func (m *mock) heartbeat() (any, error) {
	return m.Heartbeat(m.t.Context(), store.Heartbeat{Application: "app", Node: mockOwner, Number: 8})
}

func (m *mock) getMetadata() (any, error) { return m.GetMetadata(m.t.Context(), []string{"a", "b"}) }

func (m *mock) putMetadata() (any, error) {
	return nil, m.PutMetadata(m.t.Context(), []store.Metadata{{Group: "a", Name: "b", Text: "c", Retention: time.Hour}})
}
