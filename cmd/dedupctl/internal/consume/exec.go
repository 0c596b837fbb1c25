package consume

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/runner"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// exitPermanent is the exit code that a command uses to dead-letter its message; EX_DATAERR in sysexits.h.
const exitPermanent = 65

// message is the part of a RocketMQ or Kafka message that the --exec command gets.
type message struct {
	id    string
	times int // how often the broker has delivered it before
	body  []byte
}

// execHandler is the handler of "dedupctl consume", which runs the user's commands. It is safe for concurrent use.
type execHandler struct {
	runner *runner.Runner
	line   string
	steps  []step // the values of --step; if there are any, line is not used
	env    []string
}

func newExecHandler(line string, grace time.Duration, t *cli.Tool) (*execHandler, error) {
	r, err := runner.New(grace, t.Stdout, t.Stderr)
	if err != nil {
		return nil, fmt.Errorf("consume: %w", err)
	}
	return &execHandler{runner: r, line: line, env: inheritedEnv(t.Env)}, nil
}

// handle runs the command of --exec, or the --step commands, for one message.
func (h *execHandler) handle(ctx context.Context, m message) error {
	if len(h.steps) > 0 {
		return h.runSteps(ctx, m)
	}
	return h.execute(ctx, h.line, m)
}

// execute runs a command line with additional variables, and turns its exit code into a handler's result.
func (h *execHandler) execute(ctx context.Context, line string, m message, env ...string) error {
	claim, _ := dedup.FromContext(ctx)
	result, err := h.runner.Run(ctx, line, slices.Concat(h.env, messageEnv(claim, m), env), m.body)
	if err != nil {
		return fmt.Errorf("command: %w", dedup.NotStarted(err))
	}
	if result.StopCause != nil {
		return errorAfterStop(result.State, result.StopCause)
	}
	return dedup.WithClass(result.State.String(), exitError(result.State))
}

func exitError(state *os.ProcessState) error {
	switch state.ExitCode() {
	case 0, runner.ExitDoneAfterStop:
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
	case runner.ExitDoneAfterStop:
		return nil
	case 0, exitPermanent:
		return fmt.Errorf("command: %s after SIGTERM (exit with %d if the work is done): %w",
			state, runner.ExitDoneAfterStop, stopCause)
	}
	return fmt.Errorf("command: %s: %w", state, stopCause)
}

// messageEnv returns the DEDUP_ environment variables that describe a message to the command. A NUL in a key is
// written as %00, because variables cannot hold NUL.
func messageEnv(claim dedup.Running, m message) []string {
	id := claim.Key.ID
	if len(id) > settings.MaxPart {
		id = claim.Key.Bounded().ID
	}
	tag := claim.Key.Tag
	if len(tag) > 32<<10 { // Only a forged tag is that long, and the command could not be started with it.
		tag = claim.Key.Bounded().Tag
	}
	variables := []string{
		"DEDUP_TOPIC=" + claim.Key.Topic,
		"DEDUP_TAG=" + tag,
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
