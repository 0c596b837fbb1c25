// Package printable makes untrusted text safe to show in a terminal, a log or a web page, and to paste into a shell.
package printable

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Line escapes invisible characters and bytes that are not valid UTF-8 using Go syntax, such as \x1b, \n and \u202e.
// The result cannot control a terminal, start a new line or reverse the direction of text. Line is idempotent.
func Line(text string) string { return escape(text, "") }

// Lines is like [Line], but keeps line feeds and tabs.
func Lines(text string) string { return escape(text, "\n\t") }

// Is reports whether [Line] leaves all the texts unchanged.
func Is(texts ...string) bool {
	for _, text := range texts {
		if Line(text) != text {
			return false
		}
	}
	return true
}

// Trim removes the spaces and invisible characters that copying and pasting can leave around a text.
func Trim(text string) string {
	return strings.TrimFunc(text, func(r rune) bool {
		return !unicode.IsGraphic(r) ||
			unicode.In(r, unicode.White_Space, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
	})
}

func escape(text, keep string) string {
	var b strings.Builder
	copied := 0
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		invalid := r == utf8.RuneError && size == 1
		if invalid || (!unicode.IsGraphic(r) && !strings.ContainsRune(keep, r)) {
			b.WriteString(text[copied:i])
			b.WriteString(strings.Trim(strconv.Quote(text[i:i+size]), `"`))
			copied = i + size
		}
		i += size
	}
	if copied == 0 {
		return text
	}
	return b.String() + text[copied:]
}
