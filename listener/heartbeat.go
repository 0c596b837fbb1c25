package listener

import (
	"reflect"
	"sync"
	"time"
)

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
	paused, resumed := make(chan struct{}), make(chan struct{})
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
	v := reflect.ValueOf(c)
	for _, name := range []string{"defaultConsumer", "client", "hbMutex"} {
		for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
			v = v.Elem()
		}
		if v.Kind() != reflect.Struct {
			return nil
		}
		field, found := v.Type().FieldByName(name)
		if !found || len(field.Index) > 1 { // A promoted field may lie behind a nil pointer.
			return nil
		}
		v = v.Field(field.Index[0])
	}
	if v.Type() != reflect.TypeFor[sync.Mutex]() || !v.CanAddr() {
		return nil
	}
	return (*sync.Mutex)(v.Addr().UnsafePointer())
}
