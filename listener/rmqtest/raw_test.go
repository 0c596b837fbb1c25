package rmqtest_test

import (
	"errors"
	"strconv"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
)

// caller sends requests without a client.
var caller = remoting.Caller{Timeout: wait.Limit}

// fields are the fields of a request: name, value, and so on.
func fields(pairs ...string) map[string]string {
	m := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		m[pairs[i]] = pairs[i+1]
	}
	return m
}

// about is the fields of a request about queue 0 of the topic orders.
func about(more ...string) map[string]string {
	return fields(append([]string{"consumerGroup", "billing", "topic", "orders", "queueId", "0"}, more...)...)
}

// ask sends a request without a client and returns the response.
func ask(t *testing.T, b *rmqtest.Broker, r rmqtest.Request, fields map[string]string, body []byte) *remoting.Command {
	t.Helper()
	c := dial(t, b)
	return c.ask(r, fields, body)
}

// code sends a request the way this module's admin API does, and returns the response code.
func code(t *testing.T, b *rmqtest.Broker, r rmqtest.Request, fields map[string]string) int {
	t.Helper()
	_, err := caller.Call(t.Context(), b.NameServer(), int(r), fields)
	if resp, ok := errors.AsType[*remoting.CodeError](err); ok {
		return resp.Code
	}
	if err != nil {
		t.Fatal(err)
	}
	return remoting.Success
}

func offset(t *testing.T, b *rmqtest.Broker, r rmqtest.Request, more ...string) int64 {
	t.Helper()
	resp := ask(t, b, r, about(more...), nil)
	n, err := strconv.ParseInt(resp.ExtFields["offset"], 10, 64)
	if err != nil {
		t.Fatalf("request %d: got %+v", r, resp)
	}
	return n
}
