//go:build race

package pushtest

// RaceDetector reports whether the race detector is on.
const RaceDetector = true
