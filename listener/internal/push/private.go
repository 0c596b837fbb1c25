package push

import (
	"reflect"

	"github.com/apache/rocketmq-client-go/v2/consumer"
)

// GroupOf returns the group of a push consumer with its namespace, or "" for other types.
func GroupOf(c any) string {
	if group := pointerTo[string](privateField(c, "defaultConsumer", "consumerGroup")); group != nil {
		return *group
	}
	return ""
}

// Subscriptions returns the selectors of a push consumer by topic, with the namespace. It takes reflection, because
// the client's method returns a type that cannot be imported. It returns nothing for other types.
func Subscriptions(c any) map[string]consumer.MessageSelector {
	if c == nil {
		return nil
	}
	list := reflect.ValueOf(c).MethodByName("SubscriptionDataList")
	if !list.IsValid() {
		return nil
	}
	selectors := map[string]consumer.MessageSelector{}
	for _, subscription := range list.Call(nil)[0].Seq2() {
		field := func(name string) string { return subscription.Elem().FieldByName(name).String() }
		selectors[field("Topic")] = consumer.MessageSelector{
			Type: consumer.ExpressionType(field("ExpType")), Expression: field("SubString"),
		}
	}
	return selectors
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
