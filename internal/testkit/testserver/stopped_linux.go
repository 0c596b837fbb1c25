package testserver

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// awaitStopped waits until every thread of a child process has stopped: on a busy machine the threads keep
// running for tens of milliseconds after SIGSTOP. It fails if the process has exited.
func awaitStopped(p *os.Process) error {
	for {
		// WNOWAIT keeps the stop reportable, so that freezing a frozen process does not block.
		err := unix.Waitid(unix.P_PID, p.Pid, nil, unix.WSTOPPED|unix.WNOWAIT, nil)
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
