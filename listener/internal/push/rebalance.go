package push

import (
	"context"
	"sync"

	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// rebalancingClient has the methods of a shared client that a rebalancer calls.
type rebalancingClient interface {
	ClientID() string
	UpdateTopicRouteInfo()
	RebalanceIfNotPaused()
}

// rebalancer makes a push consumer rebalance before its timer does. It is safe for concurrent use.
type rebalancer struct {
	id            string // the client ID, under which brokers know the consumer
	client        rebalancingClient
	routes        routes
	processQueues *sync.Map
	requested     chan struct{}
	routeChanged  chan struct{}
}

// newRebalancer returns nil if c is not a push consumer of a supported version.
func newRebalancer(c any) *rebalancer {
	shared := sharedClientOf(c)
	if !shared.IsValid() {
		return nil
	}
	client, ok := shared.Interface().(rebalancingClient)
	if !ok || processQueuesOf(c) == nil || routesOf(shared) == nil {
		return nil
	}
	return &rebalancer{
		id: client.ClientID(), client: client, routes: routesOf(shared), processQueues: processQueuesOf(c),
		requested: make(chan struct{}, 1), routeChanged: make(chan struct{}, 1),
	}
}

// run does the requested rebalances until ctx ends. Do not wait for it: a rebalance cannot be canceled, and it blocks
// forever if the client shuts down while it adds queues.
func (r *rebalancer) run(ctx context.Context) {
	for {
		select {
		case <-r.routeChanged:
			r.client.UpdateTopicRouteInfo()
		case <-r.requested:
		case <-ctx.Done():
			return
		}
		r.client.RebalanceIfNotPaused()
	}
}

// rebalance requests a rebalance, and returns immediately.
func (r *rebalancer) rebalance() { signal(r.requested) }

// refreshRoutes requests a rebalance with new routes, and returns immediately.
//
// Client bug: the client needs up to 50 seconds to act on a changed route (TestClientDoesNotLookUpAMissingRoute). So
// when a broker fails, one member releases queues of the other brokers long before the next member takes them.
func (r *rebalancer) refreshRoutes() { signal(r.routeChanged) }

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// consumes reports whether the client is consuming a queue. The client renews the locks of such queues itself.
func (r *rebalancer) consumes(q primitive.MessageQueue) bool {
	_, found := r.processQueues.Load(q)
	return found
}

// masterOf returns the address of a broker's master, or "" if the client knows none.
func (r *rebalancer) masterOf(broker string) string { return r.routes.FindBrokerAddrByName(broker) }
