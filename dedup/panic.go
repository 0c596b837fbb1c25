package dedup

import (
	"context"
	"runtime/debug"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/usercode"
)

// call runs a function in its own goroutine and waits for it. A panic or runtime.Goexit is returned as an
// error.
func call(ctx context.Context, fn func(context.Context) error) error {
	var end struct {
		sync.WaitGroup
		err error
	}
	end.Add(1)
	go func() {
		defer end.Done()
		protect(func() error { return fn(ctx) }, func(err error) { end.err = err })
	}()
	end.Wait()
	return end.err
}

// protect calls fn and passes its error to done. A panic or runtime.Goexit becomes an error too; after Goexit
// the goroutine still ends.
func protect(fn func() error, done func(error)) {
	err := ErrGoexit // stays when fn neither returns nor panics
	defer func() {
		if v := recover(); v != nil {
			err = panicError(v)
		}
		done(err)
	}()
	err = usercode.Call(fn)
}

// panicError describes a recovered value. A panic that was recovered before keeps its first stack.
func panicError(v any) *PanicError {
	if earlier, ok := v.(*PanicError); ok {
		return earlier
	}
	return &PanicError{Value: v, Stack: debug.Stack()}
}
