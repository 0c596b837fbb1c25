package pool

import "runtime"

// Stack grows the stack of a new goroutine in one step to the size that a call to the store needs. Otherwise the
// runtime would double and copy the stack three times, which costs a tenth of the time of a delivery.
func Stack() { grow(false) }

// grow has a large stack frame, so calling it makes the runtime grow the stack even if the frame is never used.
//
//go:noinline
func grow(touch bool) {
	if touch {
		var frame [11 << 10]byte
		runtime.KeepAlive(&frame)
	}
}
