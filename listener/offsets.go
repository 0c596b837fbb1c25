package listener

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/remoting"
)

// EnsureOffsets has a new group begin where each of topics ends now. Call it before a
// consumer with ConsumeFromLastOffset starts. Without it the client looks for the end at
// every start until the group has stored an offset, some seconds after its first message:
// what arrives between the first start and a start after a crash is lost. Brokers give a
// new group the whole of a topic from which nothing was deleted yet, as without it.
//
// Queues of which the group has an offset stay as they are. It can be called any number
// of times, but a topic must exist. It ends with ctx, without a deadline after 30 seconds.
func EnsureOffsets(ctx context.Context, group string, topics, nameServers []string, o TopicOptions) error {
	if group == "" || len(nameServers) == 0 {
		return errors.New("listener: offsets: want a group and a name server")
	}
	ctx, cancel := bounded(ctx)
	defer cancel()
	for _, topic := range topics {
		if err := o.admin(nameServers).begin(ctx, o.named(group), o.named(topic)); err != nil {
			return fmt.Errorf("listener: offsets of %s: %w", topic, err)
		}
	}
	return nil
}

// begin stores the ends of a topic's queues for a group that has no offset there.
func (a topicAdmin) begin(ctx context.Context, group, topic string) error {
	route, err := a.route(ctx, topic)
	if err != nil {
		return err
	}
	for _, q := range route.Queues {
		for id := range q.Read {
			queue := map[string]string{"topic": topic, "queueId": strconv.Itoa(id)}
			if err := a.beginQueue(ctx, route.Master(q.Broker), group, queue); err != nil {
				return fmt.Errorf("broker %s: queue %d: %w", q.Broker, id, err)
			}
		}
	}
	return nil
}

// beginQueue asks for the end first: if another consumer of the group begins meanwhile,
// messages come twice, and none is left out.
func (a topicAdmin) beginQueue(ctx context.Context, master, group string, queue map[string]string) error {
	end, err := a.Ask(ctx, master, &remoting.Command{Code: getMaxOffset, ExtFields: queue})
	if err != nil {
		return err
	}
	place := maps.Clone(queue)
	place["consumerGroup"], place["setZeroIfNotFound"] = group, "false"
	_, err = a.Call(ctx, master, queryConsumerOffset, place)
	if !answered(err, remoting.OffsetNotFound) {
		return err
	}
	delete(place, "setZeroIfNotFound") // as the client asks: a short queue is taken from its first message on
	first, err := a.Ask(ctx, master, &remoting.Command{Code: queryConsumerOffset, ExtFields: place})
	switch {
	case err == nil:
		end = first
	case !answered(err, remoting.OffsetNotFound):
		return err
	}
	place["commitOffset"] = end.ExtFields["offset"]
	_, err = a.Call(ctx, master, updateConsumerOffset, place)
	if answered(err, remoting.GroupNotExist) { // a broker creates it for the first consumer only
		if err = a.createGroup(ctx, master, group); err == nil {
			_, err = a.Call(ctx, master, updateConsumerOffset, place)
		}
	}
	return err
}

// createGroup gives the group the settings that the broker itself would.
func (a topicAdmin) createGroup(ctx context.Context, master, group string) error {
	body, err := json.Marshal(map[string]string{"groupName": group})
	if err != nil {
		return err
	}
	_, err = a.Ask(ctx, master, &remoting.Command{Code: updateAndCreateGroup, Body: body})
	return err
}
