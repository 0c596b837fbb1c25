package delayproxy

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// timer sleeps with a timerfd. On Linux, time.Sleep can be a millisecond late, because the runtime waits in whole
// milliseconds.
type timer struct {
	fd   int
	file *os.File // Reading through it blocks only the goroutine, not a thread.
}

func newTimer() (timer, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return timer{}, err
	}
	return timer{fd, os.NewFile(uintptr(fd), "timerfd")}, nil
}

func (t timer) sleep(d time.Duration) error {
	if d <= 0 {
		return nil
	}
	if err := unix.TimerfdSettime(t.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil); err != nil {
		return err
	}
	var expirations [8]byte
	_, err := t.file.Read(expirations[:])
	return err
}

func (t timer) close() { _ = t.file.Close() } // A timer has no data to lose.
