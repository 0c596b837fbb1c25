package main

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/shell"
)

// suggest returns a command line that works when it is pasted. It reaches the same servers and consumer group as this
// run. Each argument is one word, and is quoted if a shell needs that.
func (t *tool) suggest(verb string, arguments ...string) string {
	return shell.Join(slices.Concat([]string{"dedupctl", verb}, t.commonArguments, arguments)...)
}

// onCallCommand matches the beginning of a command that needs the connection flags.
var onCallCommand = regexp.MustCompile(
	`dedupctl (get|ls|stuck|stats|doctor|audit|replay|dismiss|release|dead-letter|mark-done|forget)\b`)

// completeCommands adds the connection flags to the commands that a text of another package suggests.
func (t *tool) completeCommands(text string) string {
	var out strings.Builder
	for {
		found := onCallCommand.FindStringSubmatchIndex(text)
		if found == nil {
			return out.String() + text
		}
		command := t.suggest(text[found[2]:found[3]])
		out.WriteString(text[:found[0]] + command)
		rest, isComplete := strings.CutPrefix(text[found[0]:], command)
		if !isComplete {
			rest = text[found[1]:]
		}
		text = rest
	}
}

// canReplay reports whether "dedupctl replay" can reach the consumers. Where it cannot, it is not suggested.
func (op *operator) canReplay() bool { return op.refusal() == nil && op.whyNoReplay() == nil }

// whyNoReplay returns why "dedupctl replay" cannot reach the consumers, or nil.
func (op *operator) whyNoReplay() error {
	const instead = "publish the message again, or move it back into its queue; a done key is then skipped, unless you " +
		"first use forget --force"
	err := op.whyNoBroker()
	switch {
	case op.otherClient:
		return errOtherClient + ": " + instead
	case errors.Is(err, errNoBroker) && !op.learned:
		return errNoBroker + ". If the consumers use another client, " + instead
	case err == nil && op.unconfirmed != nil:
		return usageError(op.unconfirmed.Error())
	}
	return err
}
