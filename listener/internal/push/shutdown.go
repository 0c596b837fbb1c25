package push

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/remoting"
)

// Stopper is a push consumer, or the user's wrapper of one.
type Stopper interface{ Shutdown() error }

// StopPulling suspends a consumer, if it has that method. Call it some time before Shutdown.
//
// Client bug: Shutdown closes the channels to which pulls send their messages, so a pull that returns at that moment
// panics (apache/rocketmq-client-go#1051, TestClientClosesTheChannelOfARunningPull).
func StopPulling(c Stopper) {
	if s, ok := c.(interface{ Suspend() }); ok {
		s.Suspend()
	}
}

// AwaitOffsets gives the client time to update its offsets after the last callback has returned. The client has no
// signal for that.
//
// Client bug: Shutdown waits neither for callbacks nor for their results, so acknowledged messages come again
// (apache/rocketmq-client-go#672, TestClientDoesNotWaitForCallbacksInShutdown).
func AwaitOffsets() { time.Sleep(100 * time.Millisecond) }

// Shutdown stops a push consumer between two of its heartbeats, so that no late heartbeat adds it to the group again.
func Shutdown(c Stopper) error {
	resume := pauseHeartbeats(c)
	defer resume()
	err := c.Shutdown()
	return errors.Join(err, leaveGroup(c))
}

// heartbeatTimeout is how long the RocketMQ client waits for the answer to a heartbeat.
const heartbeatTimeout = 3 * time.Second

// pauseHeartbeats waits for the answer to a heartbeat that a push consumer has sent, at most for heartbeatTimeout. The
// consumer then sends no other until resume is called. For other types, pauseHeartbeats does nothing.
//
// A broker that handles a heartbeat after its connection has closed takes the consumer back into the group. Nobody
// reads that consumer's share of the queues until the broker removes it, two minutes later.
func pauseHeartbeats(c any) (resume func()) {
	mu := heartbeatMutex(c)
	if mu == nil {
		return func() {}
	}
	paused := make(chan struct{})
	resumed := make(chan struct{})
	go func() {
		mu.Lock()
		defer mu.Unlock()
		close(paused)
		<-resumed
	}()
	select {
	case <-paused:
	case <-time.After(heartbeatTimeout):
	}
	return func() { close(resumed) }
}

// heartbeatMutex returns the mutex that a push consumer holds from sending a heartbeat until its answer, or nil for
// other types. It uses reflection, because the client does not export the mutex.
func heartbeatMutex(c any) *sync.Mutex {
	return pointerTo[sync.Mutex](privateField(c, "defaultConsumer", "client", "hbMutex"))
}

// leaveGroup tells the masters that a stopped push consumer has left its group. For other types it does nothing.
//
// Client bug: it only closes its connections, and not even that while another consumer or producer has the same
// instance name (TestClientStaysInItsGroupAfterShutdown). A broker identifies a member by its connection, so the
// request must go through the client's unexported API.
func leaveGroup(c any) (err error) {
	client := privateField(c, "defaultConsumer", "client")
	if !client.IsValid() {
		return nil
	}
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("leave the group: this version of rocketmq-client-go is not supported: %v", v)
		}
	}()
	id := client.Interface().(interface{ ClientID() string }).ClientID()
	routes := client.MethodByName("GetNameSrv").Call(nil)[0].Interface().(interface{ FindBrokerAddrByName(string) string })
	for key := range pointerTo[sync.Map](privateField(routes, "brokerAddressesMap")).Range {
		broker := key.(string)
		fields := map[string]string{"clientID": id, "consumerGroup": GroupOf(c), "bname": broker}
		unregister(client, routes.FindBrokerAddrByName(broker), fields)
	}
	return nil
}

// unregister sends the request to leave a group. It ignores the result: the request fails at once if the client has
// closed its connections, and a broker that cannot be reached removes the member after two minutes.
func unregister(client reflect.Value, address string, fields map[string]string) {
	invoke := client.MethodByName("InvokeSync")
	request := reflect.New(invoke.Type().In(2).Elem())
	request.Elem().FieldByName("Code").SetInt(remoting.UnregisterClient)
	request.Elem().FieldByName("Opaque").SetInt(-1 - rand.Int64N(math.MaxInt32)) // The client's own IDs count up from 1.
	request.Elem().FieldByName("ExtFields").Set(reflect.ValueOf(fields))
	invoke.Call([]reflect.Value{
		reflect.ValueOf(context.Background()), reflect.ValueOf(address), request, reflect.ValueOf(heartbeatTimeout),
	})
}
