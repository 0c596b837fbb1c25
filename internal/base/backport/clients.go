// Package backport lets this module compile with rocketmq-client-go v2.1.2, which lacks an option of later versions.
package backport

import "reflect"

// WithTLS returns rocketmq-client-go's WithTls(true) option. Option must be consumer.Option or
// producer.Option. It returns false with v2.1.2, which does not support TLS.
func WithTLS[Option any]() (option Option, ok bool) {
	const (
		config = "RemotingClientConfig"
		useTLS = "UseTls"
	)
	t := reflect.TypeFor[Option]()
	field, ok := t.In(0).Elem().FieldByName(config)
	if ok {
		_, ok = field.Type.Elem().FieldByName(useTLS)
	}
	if !ok {
		return option, false
	}
	return reflect.MakeFunc(t, func(options []reflect.Value) []reflect.Value {
		options[0].Elem().FieldByName(config).Elem().FieldByName(useTLS).SetBool(true)
		return nil
	}).Interface().(Option), true
}
