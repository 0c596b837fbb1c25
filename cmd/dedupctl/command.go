package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/limits"
)

// Exit codes with a special meaning for the --exec command. 0 means done, and any other code means retry.
const (
	exitPermanent     = 65  // dead-letter the message; EX_DATAERR in sysexits.h
	exitDoneAfterStop = 199 // done, even after SIGTERM; no common program uses this code
)

// message is the part of a RocketMQ or Kafka message that the --exec command gets.
type message struct {
	id    string
	times int // how often the broker has delivered it before
	body  []byte
}

// handle runs the command of --exec, or those of --step, for one message.
func (c *command) handle(ctx context.Context, m message) error {
	if len(c.steps) > 0 {
		return c.runSteps(ctx, m)
	}
	return c.execute(ctx, c.line, m)
}

// execute runs a command line with additional variables, and turns its exit code into a handler's result.
func (c *command) execute(ctx context.Context, line string, m message, env ...string) error {
	claim, _ := dedup.FromContext(ctx)
	state, stopCause, err := c.run(ctx, line, slices.Concat(c.env, messageEnv(claim, m), env), m.body)
	if err != nil {
		return fmt.Errorf("command: %w", err)
	}
	if stopCause != nil {
		return errorAfterStop(state, stopCause)
	}
	return dedup.WithClass(state.String(), exitError(state))
}

func exitError(state *os.ProcessState) error {
	switch state.ExitCode() {
	case 0, exitDoneAfterStop:
		return nil
	case exitPermanent:
		return dedup.Permanent(fmt.Errorf("command: %s", state))
	}
	return fmt.Errorf("command: %s", state)
}

// errorAfterStop returns the handler's result for a command that got SIGTERM. Only exit code 199 counts as success.
// The usual 0 (done) may come from a shell trap and 65 (dead letter) from a killed child, so both are retried.
func errorAfterStop(state *os.ProcessState, stopCause error) error {
	switch state.ExitCode() {
	case exitDoneAfterStop:
		return nil
	case 0, exitPermanent:
		return fmt.Errorf("command: %s after SIGTERM, want %d if the work is done: %w",
			state, exitDoneAfterStop, stopCause)
	}
	return fmt.Errorf("command: %s: %w", state, stopCause)
}

// messageEnv returns the DEDUP_ environment variables that describe a message to the command. A NUL in a key is
// written as %00, because variables cannot hold NUL.
func messageEnv(claim dedup.Running, m message) []string {
	id := claim.Key.ID
	if len(id) > limits.MaxPart {
		id = claim.Key.Bounded().ID
	}
	variables := []string{
		"DEDUP_TOPIC=" + claim.Key.Topic,
		"DEDUP_TAG=" + claim.Key.Tag,
		"DEDUP_KEY=" + id,
		"DEDUP_MESSAGE_ID=" + m.id,
		"DEDUP_RECONSUME_TIMES=" + strconv.Itoa(m.times),
		"DEDUP_ATTEMPT=" + strconv.Itoa(claim.Attempt),
	}
	for i, v := range variables {
		variables[i] = strings.ReplaceAll(v, "\x00", "%00")
	}
	return variables
}

// inheritedEnv returns the environment without the DEDUP_ variables, some of which are secrets.
func inheritedEnv(env []string) []string {
	return slices.DeleteFunc(slices.Clone(env), func(v string) bool { return strings.HasPrefix(v, "DEDUP_") })
}
