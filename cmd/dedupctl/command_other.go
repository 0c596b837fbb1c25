//go:build !unix

package main

import (
	"context"
	"errors"
	"os"
	"time"
)

// command is a stub: running commands needs Unix sessions.
type command struct {
	line  string
	steps []step
	grace time.Duration
	env   []string
}

var errUnix = errors.New("consume: commands run only on Unix systems")

func runAsInit() (int, error) { return 0, errUnix }

func newCommand(string, time.Duration, *tool) (*command, error) { return nil, errUnix }

func (c *command) run(context.Context, string, []string, []byte) (*os.ProcessState, error, error) {
	return nil, nil, errUnix
}
