package rmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/remoting"
)

type Client struct {
	remoting.Caller
	nameServers func() []string
	preferred   *atomic.Int64 // the index of the name server that answered last
}

func NewClient(c remoting.Caller, nameServers func() []string) Client {
	return Client{c, nameServers, new(atomic.Int64)}
}

func (a Client) Route(ctx context.Context, topic string) (remoting.Route, error) {
	body, err := a.AskNameServer(ctx, remoting.GetRoute, routeRequest(topic))
	if err != nil {
		return remoting.Route{}, err
	}
	return remoting.ParseRoute(body)
}

// AskNameServer takes the answer of the first name server that gives one.
func (a Client) AskNameServer(ctx context.Context, code int, fields map[string]string) ([]byte, error) {
	var errs []error
	nameServers, first := a.nameServers(), int(a.preferred.Load())
	for i := range nameServers {
		at := (first + i) % len(nameServers)
		body, err := a.Call(ctx, nameServers[at], code, fields)
		if err == nil {
			a.preferred.Store(int64(at))
			return body, nil
		}
		errs = append(errs, fmt.Errorf("name server %w", err))
	}
	return nil, cmp.Or(errors.Join(errs...), errors.New("no name server is known"))
}

func routeRequest(topic string) map[string]string {
	return map[string]string{"topic": topic, "acceptStandardJsonOnly": "true"}
}

// AwaitRoute returns once every name server that answers routes topic to all
// masters: a client asks any one of them.
func (a Client) AwaitRoute(ctx context.Context, topic string, masters map[string]string) error {
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, 500*time.Millisecond) {
		err := a.CheckRoute(ctx, topic, masters)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return fmt.Errorf("created, but the name servers do not know it yet: %w", errors.Join(ctx.Err(), err))
		}
	}
}

func (a Client) CheckRoute(ctx context.Context, topic string, masters map[string]string) error {
	var unanswered []error
	nameServers := a.nameServers()
	for _, addr := range nameServers {
		body, err := a.Call(ctx, addr, remoting.GetRoute, routeRequest(topic))
		if err != nil && !IsTopicMissing(err) {
			unanswered = append(unanswered, fmt.Errorf("name server %w", err))
			continue
		}
		route := remoting.Route{}
		if err == nil {
			route, err = remoting.ParseRoute(body)
		}
		if err != nil || !covers(route, masters) {
			return fmt.Errorf("name server %s does not list it for every broker yet", addr)
		}
	}
	if len(unanswered) == len(nameServers) {
		return errors.Join(unanswered...)
	}
	return nil
}

// covers compares names. A broker whose address was given may be registered
// under another one, so for those any route has to do.
func covers(route remoting.Route, masters map[string]string) bool {
	for name, addr := range masters {
		given := name == addr
		has := func(q remoting.Queues) bool { return q.Read > 0 && (given || q.Broker == name) }
		if !slices.ContainsFunc(route.Queues, has) {
			return false
		}
	}
	return true
}

// defaultTimeout bounds a creation whose context has no deadline.
const defaultTimeout = 30 * time.Second

// WithDefaultTimeout gives ctx a deadline if it has none.
func WithDefaultTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, defaultTimeout)
}
