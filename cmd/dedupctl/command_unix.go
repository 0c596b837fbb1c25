//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

const shell = "/bin/sh"

// prelude is shell code that runs before the --exec command. It sends its session ID to the watchdog, the process
// that kills the command if dedupctl dies. On SIGTERM the shell waits for the running program and then exits: with
// 199 ("done despite SIGTERM") if the program did, otherwise with 143.
const prelude = `echo $$ >&3; exec 3>&-; trap '[ $? = 199 ] && exit 199; exit 143' TERM; `

// errAllStopped explains why a command's exit code is ignored when SIGTERM was sent to all processes at once.
var errAllStopped = errors.New("the command was told to stop together with dedupctl, which would have let it finish: " +
	"with systemd, set KillMode=mixed")

// command runs the command lines of --exec or --step for each message. It is safe for concurrent use.
type command struct {
	line           string
	steps          []step // the values of --step; if there are any, line is not used
	grace          time.Duration
	stdout, stderr io.Writer
	env            []string

	mu   sync.Mutex // guards idle
	idle []*watchdog
}

func newCommand(line string, grace time.Duration, t *tool) (*command, error) {
	if _, err := exec.LookPath(shell); err != nil {
		return nil, fmt.Errorf("consume: %w", err) // fail at the start, not for every message
	}
	return &command{line: line, grace: grace, stdout: t.stdout, stderr: t.stderr, env: inheritedEnv(t.env)}, nil
}

// run runs a command line once and kills any processes that it leaves behind. stopCause says why the command got
// SIGTERM, and is nil if it got none. err, a [dedup.NotStarted], is set only if the command could not start.
func (c *command) run(
	ctx context.Context, line string, env []string, body []byte,
) (state *os.ProcessState, stopCause, err error) {
	if ctx.Err() != nil {
		return nil, nil, dedup.NotStarted(context.Cause(ctx))
	}
	stdin, err := bodyFile(body)
	if err != nil {
		return nil, nil, dedup.NotStarted(err)
	}
	defer stdin.Close()
	w, err := c.acquireWatchdog()
	if err != nil {
		return nil, nil, dedup.NotStarted(err)
	}
	cmd := exec.Command(shell, "-c", prelude+line)
	cmd.Env = env
	cmd.Stdin = stdin
	cmd.Stdout = c.stdout
	cmd.Stderr = c.stderr
	cmd.ExtraFiles = []*os.File{w.input}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.WaitDelay = time.Second // a leftover child may keep the output pipe open
	if err := cmd.Start(); err != nil {
		c.releaseWatchdog(w)
		return nil, nil, dedup.NotStarted(err)
	}
	s := session(cmd.Process.Pid)
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the caller reads cmd.ProcessState instead
		close(ended)
	}()
	select {
	case <-ended:
	case <-ctx.Done():
		// Check that the command is still alive: it may have exited while Wait still reads its output.
		if cmd.Process.Signal(syscall.Signal(0)) == nil {
			stopCause = context.Cause(ctx)
			s.terminate(c.grace, ended)
		}
	}
	s.signal(syscall.SIGKILL)
	<-ended
	signalled := c.releaseWatchdog(w)
	if signalled && stopCause == nil {
		stopCause = errAllStopped
	}
	return cmd.ProcessState, stopCause, nil
}

func (c *command) acquireWatchdog() (*watchdog, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for last := len(c.idle) - 1; last >= 0; last-- {
		w := c.idle[last]
		c.idle = c.idle[:last]
		if _, err := w.end(); err == nil { // clears any signal that the idle watchdog has seen
			return w, nil
		}
	}
	return newWatchdog()
}

// releaseWatchdog keeps a finished command's watchdog process for reuse. It reports whether the watchdog got a stop
// signal or died, in which case the command was probably signalled too.
func (c *command) releaseWatchdog(w *watchdog) bool {
	signalled, err := w.end()
	if err != nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle = append(c.idle, w)
	return signalled
}
