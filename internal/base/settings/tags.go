package settings

import (
	"fmt"
	"strings"
	"unicode"
)

// notInTags holds the characters that people type instead of || and *. U+FFFD stands for bytes that are not UTF-8.
const notInTags = "|｜丨‖│︱¦,，、;；*＊\uFFFD"

// CheckTags returns an error if a RocketMQ tag expression has a mistyped separator or wildcard, a quoted tag, or an
// invisible character. The broker would read that character as part of a tag, and silently deliver no messages for it.
func CheckTags(expression string) error {
	for tag := range strings.SplitSeq(expression, "||") {
		tag = strings.Trim(tag, " \t\r\n") // The broker ignores these.
		if tag == "*" {
			continue
		}
		if character := mistypedCharacter(tag); character != "" {
			return fmt.Errorf(`the %s would be read as part of a tag: write tags as in "paid || refunded", or "*" for all `+
				`(if your tag really contains it, subscribe to "*" and check the tag in the handler)`, character)
		}
	}
	return nil
}

// mistypedCharacter describes the first character that does not belong in tag, or returns "" if there is none.
func mistypedCharacter(tag string) string {
	characters := []rune(tag)
	for i, r := range characters {
		atEdge := i == 0 || i == len(characters)-1
		isQuote := r == '`' || unicode.Is(unicode.Quotation_Mark, r)
		switch {
		case strings.ContainsRune(notInTags, r), atEdge && isQuote:
			return fmt.Sprintf("character %#U", r)
		case r != ' ' && unicode.In(r, unicode.Cc, unicode.Cf, unicode.Z, unicode.Other_Default_Ignorable_Code_Point):
			return fmt.Sprintf("invisible character %U", r)
		}
	}
	return ""
}
