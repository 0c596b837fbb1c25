package txwatch

import "strings"

// effect is what a statement can do to its transaction without returning an error.
type effect uint8

const (
	keepsOpen       effect = iota
	usesSavepoint          // it sets or releases a savepoint, or rolls back to one
	mayHideDeadlock        // DO: MariaDB turns its errors into warnings
	mayEnd                 // the text does not reveal the effect, as with CALL
	ends
)

// effectOf classifies the text of a query, which may have several statements.
func effectOf(query string) effect {
	query = strings.TrimRight(skipComments(query), ";"+spaces)
	first := effectOfFirst(query)
	if first != ends && strings.Contains(query, ";") { // A second statement may follow.
		return mayEnd
	}
	return first
}

// effectOfFirst classifies a statement by its first words. The server lets no trigger or stored function commit, but a
// stored procedure can. See https://dev.mysql.com/doc/refman/8.4/en/implicit-commit.html.
func effectOfFirst(query string) effect {
	verb, rest := cutWord(query)
	switch {
	case isAny(verb, "SELECT", "INSERT", "UPDATE", "DELETE", "REPLACE", "WITH", "SHOW", "GET"):
		return keepsOpen
	case isAny(verb, "DO"):
		return mayHideDeadlock
	case isAny(verb, "SAVEPOINT", "RELEASE"):
		return usesSavepoint
	case isAny(verb, "COMMIT", "START", "ALTER", "RENAME", "TRUNCATE", "LOCK"),
		isAny(verb, "OPTIMIZE", "REPAIR", "CHECK", "FLUSH", "GRANT", "REVOKE"):
		return ends
	}
	second, rest := cutWord(rest)
	for isAny(second, "WORK", "OR", "REPLACE", "LOCAL", "NO_WRITE_TO_BINLOG") {
		second, rest = cutWord(rest)
	}
	switch {
	case isAny(verb, "ROLLBACK") && isAny(second, "TO"):
		return usesSavepoint
	case isAny(verb, "ROLLBACK", "BEGIN") && second == "" && (rest == "" || rest[0] == ';'):
		return ends
	case isAny(verb, "CREATE", "DROP") && !isAny(second, "TEMPORARY", "PREPARE", ""):
		return ends
	case isAny(verb, "ANALYZE") && isAny(second, "TABLE", "TABLES"):
		return ends
	case isAny(verb, "SET") && (strings.HasPrefix(second, "@") || isAny(second, "SESSION")):
		if !containsFold(query, "autocommit") && !containsFold(query, "password") {
			return keepsOpen
		}
	}
	return mayEnd
}

// cutWord returns the first word of SQL text, and the text after that word.
func cutWord(text string) (word, rest string) {
	text = skipComments(text)
	if end := strings.IndexAny(text, "(*/`;"+spaces); end >= 0 {
		return text[:end], text[end:]
	}
	return text, ""
}

func isAny(word string, keywords ...string) bool {
	for _, keyword := range keywords {
		if strings.EqualFold(word, keyword) {
			return true
		}
	}
	return false
}

const spaces = " \t\r\n"

// skipComments removes leading comments, spaces and parentheses. It keeps a comment that the server executes.
func skipComments(query string) string {
	for {
		query = strings.TrimLeft(query, "("+spaces)
		switch {
		case strings.HasPrefix(query, "--"), strings.HasPrefix(query, "#"):
			_, query, _ = strings.Cut(query, "\n")
		case strings.HasPrefix(query, "/*") && !strings.HasPrefix(query, "/*!") && !strings.HasPrefix(query, "/*M!"):
			_, query, _ = strings.Cut(query[2:], "*/")
		default:
			return query
		}
	}
}

// containsFold reports whether the query contains a lower-case word, ignoring case. It does not copy the
// query, which may be large.
func containsFold(query, word string) bool {
	for i := 0; i+len(word) <= len(query); i++ {
		if query[i]|0x20 == word[0] && strings.EqualFold(query[i:i+len(word)], word) {
			return true
		}
	}
	return false
}
