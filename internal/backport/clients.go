package backport

import "reflect"

// SetField sets a field of the struct that options points to, unless this version of the struct lacks the field.
func SetField(options any, name string, value any) {
	if field := reflect.ValueOf(options).Elem().FieldByName(name); field.IsValid() {
		field.Set(reflect.ValueOf(value))
	}
}

// WithTLS returns the option WithTls(true) of rocketmq-client-go. The type Option is consumer.Option or
// producer.Option. It returns false with v2.1.2, which has no TLS.
func WithTLS[Option any]() (option Option, ok bool) {
	const config, useTLS = "RemotingClientConfig", "UseTls"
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
