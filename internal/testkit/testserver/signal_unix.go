//go:build unix

package testserver

import "syscall"

// These signals freeze and resume a process.
const (
	sigStop = syscall.SIGSTOP
	sigCont = syscall.SIGCONT
)
