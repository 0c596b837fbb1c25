// Package unicode17 escapes the names of stored data. Packages unicode and strconv, and the verb %q, cannot do that:
// each version of Unicode adds printable characters, so a new version of Go would rename the data.
package unicode17

import (
	"strconv"
	"unicode"
	"unicode/utf8"
)

// PrintableSize returns the size in bytes of the first character of text, and whether it is a printable non-ASCII
// character in Unicode 17. An invalid byte counts as one character that is not printable.
func PrintableSize(text string) (size int, printable bool) {
	r, size := utf8.DecodeRuneInString(text)
	return size, size > 1 && unicode.Is(table, r)
}

// Quote quotes each text as [strconv.Quote] does in Go 1.27, and separates them with spaces.
func Quote(texts ...string) string {
	var all []byte
	for i, text := range texts {
		if i > 0 {
			all = append(all, ' ')
		}
		all = append(all, '"')
		for text != "" {
			size, printable := PrintableSize(text)
			character := text[:size]
			if !printable {
				quoted := strconv.QuoteToASCII(character)
				character = quoted[1 : len(quoted)-1]
			}
			all = append(all, character...)
			text = text[size:]
		}
		all = append(all, '"')
	}
	return string(all)
}
