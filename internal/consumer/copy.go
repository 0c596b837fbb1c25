package consumer

import (
	"reflect"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
)

// onCopy returns a function that calls f with a copy of the message, so that f cannot change what the handler, a
// retry or a dead letter gets. Built-in functions change nothing, and are returned as they are.
func (b Broker[M]) onCopy(f key.Func) key.Func {
	expression, _ := f.Expression() // Validate has checked it.
	builtin := expression != "" || reflect.ValueOf(f).Pointer() == reflect.ValueOf(b.DefaultKey).Pointer()
	if f == nil || builtin || b.CopyFields == nil {
		return f
	}
	return func(m *key.Message) (string, error) { return f(b.CopyFields(*m)) }
}
