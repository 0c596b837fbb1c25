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

// prelude comes before the command line. It tells the guard which session this is,
// before anything else runs. When the shell gets SIGTERM it waits for the program
// that it runs, whose 199 would be lost otherwise, and does not go on to the next.
const prelude = `echo $$ >&3; exec 3>&-; trap '[ $? = 199 ] && exit 199; exit 143' TERM; `

// errAllStopped tells why an exit code is not believed.
var errAllStopped = errors.New("the command was told to stop together with dedupctl, which would have let it finish: " +
	"with systemd, set KillMode=mixed")

// command is what runs for every message. It is safe for concurrent use.
type command struct {
	line           string
	grace          time.Duration
	stdout, stderr io.Writer
	env            []string

	mu   sync.Mutex // guards idle
	idle []*guard
}

func newCommand(line string, grace time.Duration, t *tool) (*command, error) {
	if _, err := exec.LookPath(shell); err != nil {
		return nil, fmt.Errorf("consume: %w", err) // better than with every message
	}
	return &command{line: line, grace: grace, stdout: t.stdout, stderr: t.stderr, env: inherited(t.env)}, nil
}

// run returns how the command ended, and why it was told to stop before that, if
// it was. Nothing of its session is left then. An error is [dedup.NotStarted].
func (c *command) run(ctx context.Context, env []string, body []byte) (state *os.ProcessState, told, err error) {
	if ctx.Err() != nil {
		return nil, nil, dedup.NotStarted(context.Cause(ctx))
	}
	stdin, err := bodyFile(body)
	if err != nil {
		return nil, nil, dedup.NotStarted(err)
	}
	defer stdin.Close()
	g, err := c.guard()
	if err != nil {
		return nil, nil, dedup.NotStarted(err)
	}
	cmd := exec.Command(shell, "-c", prelude+c.line)
	cmd.Env = env
	cmd.Stdin = stdin
	cmd.Stdout, cmd.Stderr = c.stdout, c.stderr
	cmd.ExtraFiles = []*os.File{g.line}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.WaitDelay = time.Second // for a leftover that holds a pipe of its output
	if err := cmd.Start(); err != nil {
		c.unguard(g)
		return nil, nil, dedup.NotStarted(err)
	}
	s := session(cmd.Process.Pid)
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // its state tells more
		close(ended)
	}()
	select {
	case <-ended:
	case <-ctx.Done():
		// Wait may still be busy with the pipe of a command that has ended.
		if cmd.Process.Signal(syscall.Signal(0)) == nil {
			told = context.Cause(ctx)
			s.terminate(c.grace, ended)
		}
	}
	s.signal(syscall.SIGKILL)
	<-ended
	if c.unguard(g) && told == nil {
		told = errAllStopped
	}
	return cmd.ProcessState, told, nil
}

func (c *command) guard() (*guard, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for last := len(c.idle) - 1; last >= 0; last-- {
		g := c.idle[last]
		c.idle = c.idle[:last]
		if _, err := g.end(); err == nil { // it forgets what it was told while it waited
			return g, nil
		}
	}
	return newGuard()
}

// unguard reports whether everybody may have been told to stop since c.guard.
func (c *command) unguard(g *guard) bool {
	told, err := g.end()
	if err != nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle = append(c.idle, g)
	return told
}
