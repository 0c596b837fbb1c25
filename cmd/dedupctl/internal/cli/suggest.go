package cli

import (
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
)

// Suggest returns a command line that works when it is pasted. It reaches the same servers and consumer group as this
// run. Each argument is one word, and is quoted if a shell needs that. A flag among the arguments replaces the same
// flag of this run.
func (t *Tool) Suggest(verb string, arguments ...string) string {
	words := []string{"dedupctl", verb}
	for pair := range slices.Chunk(t.CommonArguments, 2) {
		if !hasFlag(arguments, pair[0]) {
			words = append(words, pair...)
		}
	}
	return printable.ShellCommand(append(words, arguments...)...)
}

// hasFlag reports whether the arguments contain a flag, as opposed to a value or an ID that looks like it.
func hasFlag(arguments []string, flag string) bool {
	i := slices.Index(arguments, flag)
	return i == 0 || (i > 0 && !strings.HasPrefix(arguments[i-1], "-"))
}

// SuggestFor is like [Tool.Suggest], but for a command whose argument is a key or an ID. That may start with a dash.
func (t *Tool) SuggestFor(verb, id string, flags ...string) string {
	if strings.HasPrefix(id, "-") {
		return t.Suggest(verb, slices.Concat(flags, []string{"--", id})...)
	}
	return t.Suggest(verb, slices.Concat([]string{id}, flags)...)
}

// Wording words rejections and findings with the tool's flags, and with commands that work when they are pasted.
func (t *Tool) Wording() catalog.Wording {
	return catalog.ToolWith(func(verb string) string { return t.Suggest(verb) })
}

// Text returns an error's text for the operator. Use it instead of err.Error, which words codes for a Go caller.
func (t *Tool) Text(err error) string { return t.Wording().Text(err) }
