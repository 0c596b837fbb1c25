package cli

import (
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
)

// Suggest returns a command line that works when it is pasted. It reaches the same servers and consumer group as this
// run. Each argument is one word, and is quoted if a shell needs that.
func (t *Tool) Suggest(verb string, arguments ...string) string {
	return printable.ShellCommand(slices.Concat([]string{"dedupctl", verb}, t.CommonArguments, arguments)...)
}

// SuggestFor is suggest for a command whose argument is a key or an ID, which may start with a dash.
func (t *Tool) SuggestFor(verb, id string, flags ...string) string {
	if strings.HasPrefix(id, "-") {
		return t.Suggest(verb, slices.Concat(flags, []string{"--", id})...)
	}
	return t.Suggest(verb, slices.Concat([]string{id}, flags)...)
}

// onCallCommand matches the start of a command that needs the connection flags.
var onCallCommand = regexp.MustCompile(
	`dedupctl (get|ls|stuck|stats|doctor|audit|replay|dismiss|release|dead-letter|mark-done|forget)\b`)

// CompleteCommands adds the connection flags to the commands that a text of another package suggests.
func (t *Tool) CompleteCommands(text string) string {
	var out strings.Builder
	for {
		found := onCallCommand.FindStringSubmatchIndex(text)
		if found == nil {
			return out.String() + text
		}
		command := t.Suggest(text[found[2]:found[3]])
		out.WriteString(text[:found[0]] + command)
		rest, isComplete := strings.CutPrefix(text[found[0]:], command)
		if !isComplete {
			rest = text[found[1]:]
		}
		text = rest
	}
}
