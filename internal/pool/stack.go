package pool

import "runtime"

// Stack makes the stack of a new goroutine large enough for a call to the store, at once. It
// would otherwise be doubled and copied three times, each time with more on it: a tenth of the
// time that a delivery takes.
func Stack() { grow(false) }

// grow needs room for its frame even if it does not touch it.
//
//go:noinline
func grow(touch bool) {
	if touch {
		var frame [11 << 10]byte
		runtime.KeepAlive(&frame)
	}
}
