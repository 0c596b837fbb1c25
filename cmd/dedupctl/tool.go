package main

import (
	"fmt"
	"io"
	"log/slog"
)

// tool holds the streams, the environment and the logger of one run of dedupctl.
type tool struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	env            []string
	log            *slog.Logger // nil until a configuration says how to log

	commonArguments []string // the flags that a suggested command needs to reach the same group and servers
}

// warn prints err as a warning, unless it is nil.
func (t *tool) warn(err error) {
	if err != nil {
		fmt.Fprintln(t.stderr, "dedupctl: warning:", t.completeCommands(err.Error()))
	}
}

// note prints a limitation that needs no action.
func (t *tool) note(limit error) { fmt.Fprintln(t.stderr, "dedupctl: note:", limit) }
