package cli

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
)

// twoDashes rewrites long flags with one dash, such as -config, to two dashes. Cobra would otherwise read -config as
// -c onfig.
func twoDashes(root *cobra.Command, args []string) []string {
	c, _, _ := root.Find(args) // an unknown command is reported later, by Execute
	c.InitDefaultHelpFlag()
	c.InitDefaultVersionFlag()
	args = slices.Clone(args)
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		if f := c.Flags().Lookup(name); f != nil && args[i][0] == '-' {
			args[i] = "--" + strings.TrimLeft(args[i], "-")
			if !hasValue && f.NoOptDefVal == "" {
				i++ // skip the flag's value
			}
		}
	}
	return args
}

// secretArgument matches a password in a URL, in a DSN, after its name, or after -p as in the mysql client.
var secretArgument = regexp.MustCompile(
	`(://).+(@)|(:).+(@(?:tcp|unix)\()|(?i:(password|secret_key|dsn)([=:])).+|^(-p)[^=:]+$`)

// secretsOf returns a replacer that hides the passwords of the command line in error messages. It leaves the flags of
// suggested commands alone, because they have no password, and need the user's name in order to work.
func (t *Tool) secretsOf(args []string) *strings.Replacer {
	var pairs []string
	if flags := printable.ShellCommand(t.CommonArguments...); flags != "" {
		pairs = append(pairs, flags, flags)
	}
	for _, arg := range args {
		for _, found := range secretArgument.FindAllString(arg, -1) {
			hidden := secretArgument.ReplaceAllString(found, "$1$3$5$6$7…$2$4")
			quoted := strconv.Quote(found)
			pairs = append(pairs, found, hidden, quoted[1:len(quoted)-1], hidden)
		}
	}
	return strings.NewReplacer(pairs...)
}
