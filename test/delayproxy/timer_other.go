//go:build !linux

package delayproxy

import "time"

// timer sleeps with the runtime's timers.
type timer struct{}

func newTimer() (timer, error) { return timer{}, nil }

func (timer) sleep(d time.Duration) error {
	time.Sleep(d)
	return nil
}

func (timer) close() {}
