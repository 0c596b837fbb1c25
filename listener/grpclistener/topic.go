package grpclistener

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
)

// routeInterval is how often the listener asks which brokers have a topic.
const routeInterval = 30 * time.Second

// topic keeps a poller running for each broker that has a subscribed topic. One goroutine uses it at a time.
type topic struct {
	*run
	subscription

	workers *workers
	route   route
	pollers map[string]*poller // with the keys of route
}

// route holds one readable queue per broker, keyed by the broker's name and its proxy's addresses. A poll for that
// queue gets the messages of all the broker's queues.
type route map[string]*pb.MessageQueue

func (t *topic) findRoute(ctx context.Context) (route, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	response, err := t.access.rpc.QueryRoute(ctx, &pb.QueryRouteRequest{
		Topic: t.access.resource(t.topic), Endpoints: t.access.settings.GetAccessPoint(),
	})
	if err := t.access.check(response.GetStatus(), err); err != nil {
		return nil, err
	}
	found := route{}
	for _, q := range response.GetMessageQueues() {
		readable := q.GetPermission() == pb.Permission_READ || q.GetPermission() == pb.Permission_READ_WRITE
		addresses := addressesOf(t.access.proxyOf(q))
		if readable && q.GetBroker().GetId() == 0 && len(addresses) > 0 { // Only a master can hide messages.
			slices.Sort(addresses)
			found[q.GetBroker().GetName()+" "+strings.Join(addresses, ";")] = q
		}
	}
	if len(found) == 0 {
		return nil, errors.New("no broker has a readable queue: set the topic's permission to 6 and start its master brokers")
	}
	return found, nil
}

// followRoute updates the pollers until the listener stops. If the route cannot be read, they are left unchanged.
func (t *topic) followRoute() {
	for sleep.For(t.stopping, routeInterval) {
		found, err := t.findRoute(t.stopping)
		if t.stopping.Err() != nil {
			return
		}
		t.setProblem(t, "the brokers for topic "+t.topic+" cannot be found", err)
		if err == nil {
			t.route = found
			t.updatePollers()
		}
	}
}

// updatePollers starts and stops pollers, so that they match the route.
func (t *topic) updatePollers() {
	for broker, p := range t.pollers {
		if t.route[broker] == nil {
			p.stop()
			delete(t.pollers, broker)
		}
	}
	for broker, queue := range t.route {
		if t.pollers[broker] == nil {
			t.pollers[broker] = startPoller(t, queue)
		}
	}
}

// warnAboutOrder logs a warning if the topic is meant for ordered messages.
func (t *topic) warnAboutOrder() {
	for _, queue := range t.route {
		if slices.Equal(queue.GetAcceptMessageTypes(), []pb.MessageType{pb.MessageType_FIFO}) {
			t.consumer.Log.Warn("dedup: the topic is a FIFO topic, but this listener does not preserve message order: "+
				"use listener.NewDedupOrderlyListener if order matters", "consumerGroup", t.group, "topic", t.topic)
			return
		}
	}
}
