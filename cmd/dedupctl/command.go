package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
)

// What a command says by its exit code, beside 0 and "any other".
const (
	exitPermanent = 65  // EX_DATAERR of sysexits.h: the input is wrong and will stay so
	exitFinished  = 199 // which no usual program exits with
)

// message is what a command gets of one, from either broker.
type message struct {
	id    string
	times int // how often the broker has delivered it before
	body  []byte
}

// handle runs the command for one message.
func (c *command) handle(ctx context.Context, m message) error {
	claim, _ := dedup.FromContext(ctx)
	state, told, err := c.run(ctx, append(c.env, variables(claim, m)...), m.body)
	if err != nil {
		return fmt.Errorf("command: %w", err)
	}
	if told != nil {
		return lateVerdict(state, told)
	}
	return dedup.WithClass(state.String(), verdict(state))
}

func verdict(state *os.ProcessState) error {
	switch state.ExitCode() {
	case 0, exitFinished:
		return nil
	case exitPermanent:
		return dedup.Permanent(fmt.Errorf("command: %s", state))
	}
	return fmt.Errorf("command: %s", state)
}

// lateVerdict is that on a command which was told to stop. Its 0 may come from a
// trap and its 65 from a child that was killed: neither tells what became of the
// work.
func lateVerdict(state *os.ProcessState, told error) error {
	switch state.ExitCode() {
	case exitFinished:
		return nil
	case 0, exitPermanent:
		return fmt.Errorf("command: %s after SIGTERM, want %d if the work is done: %w",
			state, exitFinished, told)
	}
	return fmt.Errorf("command: %s: %w", state, told)
}

// variables are what the command is told about the message. A variable cannot
// hold a NUL, which a key may: it is written as a store's names write it.
func variables(claim dedup.Running, m message) []string {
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

// inherited is env without our own settings, some of which are secret.
func inherited(env []string) []string {
	kept := make([]string, 0, len(env))
	for _, v := range env {
		if !strings.HasPrefix(v, "DEDUP_") {
			kept = append(kept, v)
		}
	}
	return kept[:len(kept):len(kept)] // so that appending copies
}
