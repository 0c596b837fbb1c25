// Package shell writes command lines that work when they are pasted into a POSIX shell.
package shell

import (
	"regexp"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
)

var plainWord = regexp.MustCompile(`^[\w./:@%+,-]+$`)

// Quotes and backslashes stand outside the quotes, because the shell fish reads a backslash inside them as an escape.
var outsideQuotes = strings.NewReplacer(`'`, `'\''`, `\`, `'\\'`)

// Quote returns a text in a form that a shell reads as one word. Invisible characters are replaced by their escapes.
func Quote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + outsideQuotes.Replace(printable.Line(text)) + "'"
}

// Join returns the command line that has these words.
func Join(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = Quote(word)
	}
	return strings.Join(quoted, " ")
}
