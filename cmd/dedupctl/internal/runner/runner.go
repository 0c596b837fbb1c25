// Package runner supervises the shell commands of "dedupctl consume". A [Runner] starts each command in its own
// session, stops it when its context ends, and kills the processes that it leaves behind, even if dedupctl is killed.
// The package knows nothing of messages or records. Commands run only on Unix systems.
package runner

import "os"

// ExitDoneAfterStop is the exit code by which a command says that it has finished its work despite SIGTERM. No common
// program uses this code.
const ExitDoneAfterStop = 199

// Result tells how a command has ended.
type Result struct {
	State     *os.ProcessState
	StopCause error // why the command got SIGTERM; nil if it got none
}
