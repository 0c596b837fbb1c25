//go:build !unix

package testserver

import "os"

// This system has no signal that freezes a process, so sending these placeholders fails the test.
var (
	sigStop = os.Interrupt
	sigCont = os.Interrupt
)
