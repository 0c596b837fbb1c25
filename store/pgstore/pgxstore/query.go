package pgxstore

import (
	"regexp"
	"strings"
)

// token matches the first token of SQL text. Of a block comment or a dollar-quoted string, it matches only the opening.
// See https://www.postgresql.org/docs/current/sql-syntax-lexical.html.
var token = regexp.MustCompile(`(?s)^(?:` + strings.Join([]string{
	`--[^\r\n]*`,
	`/\*`,
	`[eE]'(?:[^'\\]|\\.|'')*'`,
	`'[^']*'`,
	`"[^"]*"`,
	`\$(?:[\pL_][\pL\w]*)?\$`,
	`[\pL_][\pL\w$]*`,
	`\s+`,
	`.`,
}, "|") + `)`)

// commits reports whether one of the statements in query begins with COMMIT or with its synonym END.
func commits(query string) bool {
	// The rest of the last statement does not matter, so most queries are read only up to their first word.
	query = strings.TrimRight(query, "; \t\r\n")
	lastSemicolon := strings.LastIndexByte(query, ';')
	atStart := true
	for i := 0; i < len(query) && (atStart || i <= lastSemicolon); {
		t := firstToken(query[i:])
		i += len(t)
		if strings.TrimSpace(t) == "" || strings.HasPrefix(t, "--") || strings.HasPrefix(t, "/*") {
			continue
		}
		if atStart && (strings.EqualFold(t, "commit") || strings.EqualFold(t, "end")) {
			return true
		}
		atStart = t == ";"
	}
	return false
}

// firstToken returns the word, comment, quoted text, space or other character with which text begins.
func firstToken(text string) string {
	t := token.FindString(text)
	switch {
	case t == "/*":
		return blockComment(text)
	case len(t) > 1 && t[0] == '$':
		_, rest, _ := strings.Cut(text[len(t):], t)
		return strings.TrimSuffix(text, rest)
	}
	return t
}

// blockComment returns the comment with which text begins. Such comments can be nested.
func blockComment(text string) string {
	i := len("/*")
	for depth := 1; depth > 0 && i < len(text); {
		switch {
		case strings.HasPrefix(text[i:], "/*"):
			depth++
			i += 2
		case strings.HasPrefix(text[i:], "*/"):
			depth--
			i += 2
		default:
			i++
		}
	}
	return text[:i]
}
