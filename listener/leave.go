package listener

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/remoting"
)

// leaveGroup tells the masters that a stopped push consumer has left its group. For other types it does nothing.
//
// The client only closes its connections, and not even that while another consumer or producer has the same instance
// name. A broker identifies a member by its connection, so the request must go through the client's unexported API.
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
		fields := map[string]string{"clientID": id, "consumerGroup": groupOf(c), "bname": broker}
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
