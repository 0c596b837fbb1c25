//go:build !linux

package testserver

import "os"

// awaitStopped does nothing, because only Linux can wait until all threads of a process have stopped.
func awaitStopped(*os.Process) error { return nil }
