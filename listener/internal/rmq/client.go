package rmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/resolver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
)

// Client sends requests to name servers and brokers. It is safe for concurrent use.
type Client struct {
	remoting.Caller
	nameServers func() []string
	preferred   *atomic.Int64 // the index of the name server that responded last
}

// NewClient returns a Client that calls nameServers for the current addresses before each request to a name server.
func NewClient(caller remoting.Caller, nameServers func() []string) Client {
	addresses := func() (all []string) {
		for _, address := range nameServers() {
			all = append(all, resolver.HostPort(address))
		}
		return all
	}
	return Client{caller, addresses, new(atomic.Int64)}
}

// Route returns the brokers and queues of a topic.
func (c Client) Route(ctx context.Context, topic string) (remoting.Route, error) {
	body, err := c.AskNameServer(ctx, remoting.GetRoute, routeRequest(topic))
	if HasCode(err, remoting.NotSupported) { // It is not wrapped, because callers would take it for a missing permission.
		return remoting.Route{}, errors.New(err.Error() + " (that is not a name server, whose default port is 9876)")
	}
	if err != nil {
		return remoting.Route{}, err
	}
	return remoting.ParseRoute(body)
}

// AskNameServer sends a request to each name server in turn, and returns the first successful response.
func (c Client) AskNameServer(ctx context.Context, code int, fields map[string]string) ([]byte, error) {
	var errs []error
	nameServers := c.nameServers()
	first := int(c.preferred.Load())
	for i := range nameServers {
		at := (first + i) % len(nameServers)
		body, err := c.Call(ctx, nameServers[at], code, fields)
		if err == nil {
			c.preferred.Store(int64(at))
			return body, nil
		}
		errs = append(errs, fmt.Errorf("name server %w", err))
	}
	return nil, cmp.Or(errors.Join(errs...), errors.New("no name server address is available"))
}

// preferredNameServer returns the name server that responded last, or "" if none is known.
func (c Client) preferredNameServer() string {
	nameServers := c.nameServers()
	if len(nameServers) == 0 {
		return ""
	}
	return nameServers[int(c.preferred.Load())%len(nameServers)]
}

func routeRequest(topic string) map[string]string {
	return map[string]string{"topic": topic, "acceptStandardJsonOnly": "true"}
}

// AwaitRoute waits until every reachable name server lists the topic on all the given masters. One name server is
// not enough, because a client may query any of them.
func (c Client) AwaitRoute(ctx context.Context, topic string, masters map[string]string) error {
	for try := 0; ; try++ {
		err := c.CheckRoute(ctx, topic, masters)
		if err == nil {
			return nil
		}
		if !sleep.For(ctx, retry.Backoff(try, 10*time.Millisecond, 500*time.Millisecond)) {
			return fmt.Errorf("created, but the name servers do not list it yet: %w", errors.Join(ctx.Err(), err))
		}
	}
}

// CheckRoute returns nil if every reachable name server lists the topic on all the given masters.
func (c Client) CheckRoute(ctx context.Context, topic string, masters map[string]string) error {
	var failures []error
	nameServers := c.nameServers()
	for _, addr := range nameServers {
		body, err := c.Call(ctx, addr, remoting.GetRoute, routeRequest(topic))
		if err != nil && !IsTopicMissing(err) {
			failures = append(failures, fmt.Errorf("name server %w", err))
			continue
		}
		route := remoting.Route{}
		if err == nil {
			route, err = remoting.ParseRoute(body)
		}
		if err != nil || !covers(route, masters) {
			return fmt.Errorf("name server %s does not list the topic for every broker yet", addr)
		}
	}
	if len(failures) == len(nameServers) {
		return errors.Join(failures...)
	}
	return nil
}

// covers reports whether a route has readable queues on all the given masters.
func covers(route remoting.Route, masters map[string]string) bool {
	for name := range masters {
		has := func(q remoting.Queues) bool { return q.Read > 0 && q.Broker == name }
		if !slices.ContainsFunc(route.Queues, has) {
			return false
		}
	}
	return true
}
