package printable

import (
	"regexp"
	"strings"
)

var plainWord = regexp.MustCompile(`^[\w./:@%+,-]+$`)

// Quotes and backslashes stand outside the quotes, because the shell fish reads a backslash inside them as an escape.
var outsideQuotes = strings.NewReplacer(`'`, `'\''`, `\`, `'\\'`)

// ShellWord returns a text in a form that a shell reads as one word. Invisible characters are replaced by their
// escapes.
func ShellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + outsideQuotes.Replace(Line(text)) + "'"
}

// ShellCommand returns a command line with these words that works when it is pasted into a POSIX shell.
func ShellCommand(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = ShellWord(word)
	}
	return strings.Join(quoted, " ")
}
