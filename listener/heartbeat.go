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

// groupOf returns the group of a push consumer with its namespace, or "" for other types.
func groupOf(c any) string {
	if group := pointerTo[string](privateField(c, "defaultConsumer", "consumerGroup")); group != nil {
		return *group
	}
	return ""
}

// privateField follows a path of field names, and returns the last field as if it were exported. It returns the zero
// Value if a field is missing.
func privateField(root any, path ...string) reflect.Value {
	v := reflect.ValueOf(root)
	for _, name := range path {
		for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
			v = v.Elem()
		}
		if v.Kind() != reflect.Struct || !v.CanAddr() {
			return reflect.Value{}
		}
		field, found := v.Type().FieldByName(name)
		if !found || len(field.Index) > 1 { // A promoted field may lie behind a nil pointer.
			return reflect.Value{}
		}
		v = v.Field(field.Index[0])
	}
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
}

// pointerTo returns the address of a result of privateField, or nil if the field is missing or has another type.
func pointerTo[T any](field reflect.Value) *T {
	if !field.IsValid() {
		return nil
	}
	p, _ := field.Addr().Interface().(*T)
	return p
}
