package rmqadmin_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
)

// patient has the default options, but no request times out on a slow machine.
var patient = rmqadmin.Options{}.WithTimeout(wait.Limit)

// cluster is one name server and some brokers that know topics only.
type cluster struct {
	nameServer string
	brokers    map[string]string // addresses by name

	mu      sync.Mutex
	topics  map[string]map[string]string // queues by broker and topic
	hidden  int                          // route requests that do not see new topics yet
	reject  string                       // the broker that rejects topic creation
	seen    []string                     // requests in order: code, server and topic
	account string                       // access key of the last request
	offsets map[string]string            // by broker and group
	vain    func()                       // called for each route request that does not see a topic which is there
	stored  []byte                       // the messages that every pull and query returns
}

func newCluster(t *testing.T, brokers ...string) *cluster {
	t.Helper()
	c := &cluster{brokers: map[string]string{}, topics: map[string]map[string]string{}}
	c.nameServer = c.listen(t, "")
	for _, name := range brokers {
		c.topics[name] = map[string]string{}
		c.brokers[name] = c.listen(t, name)
	}
	return c
}

func (c *cluster) listen(t *testing.T, broker string) string {
	return serve(t, func(conn net.Conn) {
		if request, err := remoting.Read(conn); err == nil {
			_ = remoting.Write(conn, c.respond(broker, request)) // the caller may have disconnected
		}
	})
}

// serve is the address of a server that hangs up after handle.
func serve(t *testing.T, handle func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			handle(conn)
			conn.Close()
		}
	})
	t.Cleanup(func() { l.Close(); serving.Wait() })
	return l.Addr().String()
}

func (c *cluster) respond(broker string, r *remoting.Command) *remoting.Command {
	c.mu.Lock()
	defer c.mu.Unlock()
	topic := r.ExtFields["topic"]
	resp := &remoting.Command{Opaque: r.Opaque, Flag: 1}
	c.seen = append(c.seen, strings.TrimSpace(fmt.Sprintf("%d %s %s", r.Code, broker, topic)))
	c.account = r.ExtFields["AccessKey"]
	_, exists := c.topics[broker][topic]
	switch {
	case r.Code == remoting.PullMessage, r.Code == remoting.QueryMessage:
		resp.Body = c.stored
		resp.ExtFields = map[string]string{"nextBeginOffset": "2"}
	case r.Code == 106:
		resp.Body = c.members()
	case r.Code == 105:
		resp.Code, resp.Body = c.route(topic)
	case r.Code == 14 && c.offsets[broker+r.ExtFields["consumerGroup"]] == "":
		resp.Code = 22
	case r.Code == 15 && c.offsets == nil:
		resp.Code = 26
	case r.Code == 15:
		c.offsets[broker+r.ExtFields["consumerGroup"]] = r.ExtFields["commitOffset"]
	case r.Code == 30:
		resp.ExtFields = map[string]string{"offset": "7"}
	case r.Code == 200:
		c.offsets = map[string]string{}
	case r.Code == 202 && !exists:
		resp.Code = 17
	case r.Code == 17 && c.reject == broker:
		resp.Code = 16
		resp.Remark = "no permission"
	case r.Code == 17:
		c.topics[broker][topic] = r.ExtFields["readQueueNums"] + "/" + r.ExtFields["writeQueueNums"]
	}
	return resp
}

// members responds like a name server, with bare numbers as names.
func (c *cluster) members() []byte {
	var list []string
	for name, addr := range c.brokers {
		list = append(list, fmt.Sprintf(`%q:{"brokerName":%q,"brokerAddrs":{0:%q,1:"10.0.0.9:1"}}`, name, name, addr))
	}
	list = append(list, `"slaves":{"brokerName":"slaves","brokerAddrs":{2:"10.0.0.9:1"}}`)
	return []byte(`{"brokerAddrTable":{` + strings.Join(list, ",") + `}}`)
}

func (c *cluster) route(topic string) (code int, body []byte) {
	if c.hidden > 0 {
		c.hidden--
		exists := func(topics map[string]string) bool { return topics[topic] != "" }
		if c.vain != nil && slices.ContainsFunc(slices.Collect(maps.Values(c.topics)), exists) {
			c.vain()
		}
		return 17, nil
	}
	var r remoting.Route
	for name, topics := range c.topics {
		if topics[topic] != "" {
			r.Brokers = append(r.Brokers, remoting.Broker{Name: name, Addresses: map[string]string{"0": c.brokers[name]}})
			r.Queues = append(r.Queues, remoting.Queues{Broker: name, Read: 1, Write: 1})
		}
	}
	if len(r.Brokers) == 0 {
		return 17, nil
	}
	body, _ = json.Marshal(r)
	return 0, body
}

func (c *cluster) have(t *testing.T, broker, topic, want string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if got := c.topics[broker][topic]; got != want {
		t.Errorf("%s on %s: got %q queues, want %q", topic, broker, got, want)
	}
}

func (c *cluster) requests() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.seen)
}

func TestRetryTopicIsCreatedOnEveryMaster(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b")
	o := patient
	o.Namespace = "shop"
	o.Credentials = primitive.Credentials{AccessKey: "ak", SecretKey: "sk"}
	if err := rmqadmin.EnsureRetryTopic(t.Context(), "g", []string{c.nameServer}, o); err != nil {
		t.Fatal(err)
	}
	c.have(t, "a", "%RETRY%shop%g", "1/1")
	c.have(t, "b", "%RETRY%shop%g", "1/1")
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.account != "ak" {
		t.Errorf("got access key %q, want the requests signed", c.account)
	}
}

func TestExistingTopicIsLeftUnchanged(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b")
	c.topics["a"]["%RETRY%g"] = "4/4"
	for range 2 {
		if err := rmqadmin.EnsureRetryTopic(t.Context(), "g", []string{c.nameServer}, patient); err != nil {
			t.Fatal(err)
		}
	}
	c.have(t, "a", "%RETRY%g", "4/4")
	c.have(t, "b", "%RETRY%g", "1/1")
	if n := len(c.requests()); c.requests()[n-1] != "105  %RETRY%g" || c.requests()[n-2] != "106" {
		t.Errorf("got %q, want the second call to ask the name server only", c.requests())
	}
}

func TestRejectionOfABrokerIsReported(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b")
	c.reject = "a"
	err := rmqadmin.EnsureRetryTopic(t.Context(), "g", []string{c.nameServer}, patient)
	want := "rmqadmin: topic %RETRY%g: broker " + c.brokers["a"] + ": code 16: no permission"
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	c.have(t, "b", "%RETRY%g", "1/1")
}

func TestCreationWaitsForTheRoute(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a")
	c.hidden = 4
	if err := rmqadmin.EnsureRetryTopic(t.Context(), "g", []string{c.nameServer}, patient); err != nil {
		t.Fatal(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hidden != 0 {
		t.Errorf("returned %d route requests too early", c.hidden)
	}
}

func TestCreationEndsWithItsContext(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c.hidden = 1 << 30
	c.vain = cancel
	err := rmqadmin.EnsureRetryTopic(ctx, "g", []string{c.nameServer}, patient)
	if !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "created, but the name servers do not list it yet") {
		t.Errorf("got %v, want its end and what is missing", err)
	}
}

func TestOneNameServerIsEnough(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a")
	nameServers := []string{"127.0.0.1:1", c.nameServer}
	if err := rmqadmin.EnsureRetryTopic(t.Context(), "g", nameServers, patient); err != nil {
		t.Fatal(err)
	}
	err := rmqadmin.EnsureRetryTopic(t.Context(), "g", nameServers[:1], patient)
	if err == nil || !strings.Contains(err.Error(), "name server 127.0.0.1:1: ") {
		t.Errorf("got %v, want the name server that is not responding", err)
	}
}

func TestCreationRejectsInvalidArguments(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	servers := []string{c.nameServer}
	o := patient
	for want, err := range map[string]error{
		"the group is required":               rmqadmin.EnsureRetryTopic(t.Context(), "", servers, o),
		"no name server address is available": rmqadmin.EnsureRetryTopic(t.Context(), "g", nil, o),
		"a name and at least one":             rmqadmin.CreateTopic(t.Context(), "", 1, servers, o),
		"at least one queue are required":     rmqadmin.CreateTopic(t.Context(), "t", 0, servers, o),
		"no master broker":                    rmqadmin.EnsureRetryTopic(t.Context(), "g", servers, o),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestTopicsOnARealBroker(t *testing.T) {
	t.Parallel()
	servers := []string{testserver.Shared(t, "DEDUP_TEST_NAMESRV")}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	name := fmt.Sprintf("topics-%d", time.Now().UnixNano())
	if err := rmqadmin.CreateTopic(ctx, name, 5, servers, patient); err != nil {
		t.Fatal(err)
	}
	if err := rmqadmin.EnsureRetryTopic(ctx, name, servers, patient); err != nil {
		t.Fatal(err)
	}
	for topic, want := range map[string]int{name: 5, "%RETRY%" + name: 1} {
		wantQueues(ctx, t, servers[0], topic, want)
		if err := rmqadmin.CreateTopic(ctx, topic, 3, servers, patient); err != nil {
			t.Fatal(err)
		}
		wantQueues(ctx, t, servers[0], topic, want)
	}
	err := rmqadmin.CreateTopic(ctx, "no blanks", 1, servers, patient)
	if err == nil || !strings.Contains(err.Error(), "code 29: The specified topic contains illegal characters") {
		t.Errorf("got %v, want the broker's rejection", err)
	}
}

func wantQueues(ctx context.Context, t *testing.T, nameServer, topic string, want int) {
	t.Helper()
	body, err := remoting.Caller{Timeout: wait.Limit}.Call(ctx, nameServer, 105, map[string]string{"topic": topic})
	if err != nil {
		t.Fatal(err)
	}
	route, err := remoting.ParseRoute(body)
	if err != nil || len(route.Queues) == 0 {
		t.Fatalf("%s: got %+v, %v, want a route", topic, route, err)
	}
	for _, q := range route.Queues {
		if q.Read != want || q.Write != want {
			t.Errorf("%s: got %+v, want %d queues", topic, q, want)
		}
	}

}
