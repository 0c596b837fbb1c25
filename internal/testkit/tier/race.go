//go:build race

package tier

// Race reports whether the race detector is on. It makes code up to ten times slower, and adds allocations.
const Race = true
