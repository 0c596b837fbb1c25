// Package errortext sanitizes error messages before they are written to the store, a dead letter or the log.
package errortext

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/usercode"
)

const (
	// MaxLength is the maximum length of a saved message, in characters.
	MaxLength = 200

	// maxSearched is how many characters of an error are searched for credentials and logged. The search can take
	// quadratic time, and an error can quote what a publisher has sent.
	maxSearched = 4000

	omitted = "…"
)

// Of returns the first [MaxLength] characters of [Line]. Use [Masked] for a text that is saved in the store.
func Of(v any) string { return Cut(Line(v)) }

// Line returns up to 4,000 characters of an error or another value, as one line of valid UTF-8. It reduces URLs to
// their scheme and host, strips credentials and queries from other DSNs, and collapses repeated spaces.
func Line(v any) string {
	return strings.Join(strings.Fields(sanitize(usercode.Printable(fmt.Sprint(v)))), " ")
}

// Attr returns a log attribute for err. Its value is err itself, unless the message has more than 4,000 characters or
// contains a secret that [Of] would remove. In that case it is the sanitized start of the message.
func Attr(name string, err error) slog.Attr {
	text := fmt.Sprint(err) // Unlike Error, this survives a nil pointer.
	if clean := sanitize(text); clean != text {
		return slog.String(name, clean)
	}
	return slog.Any(name, err)
}

// Cut returns the first [MaxLength] characters of text.
func Cut(text string) string {
	if len(text) <= MaxLength {
		return text
	}
	return fmt.Sprintf("%.*s", MaxLength, text)
}

const (
	scheme = `[a-zA-Z][a-zA-Z0-9+.:-]*://`
	// A URL in quotes may contain spaces anywhere.
	quotedURL = `"` + scheme + `(?:[^"\\]|\\.|"[^\s"]*@)*`
	// If a text with a quoted URL is quoted again, the inner quotes are escaped.
	twiceQuotedURL = `\\"` + scheme + `(?:[^"\\]|\\\\\\.|\\[^"])*`
	// Any other URL has spaces only in its password. Chinese text puts no space after a URL.
	plainURL = scheme + `(?:[^\s/:@\[]*:[^\s@\d][^@]*@)?[^\s，；：。）]*`
	// The errors of packages http and url also quote URLs that lack a scheme or a host.
	requestBeforePath = `(?:Get|Head|Post|Put|Patch|Delete|Options|parse) \\?"(?:(?:[^"/]*:)?//)?[^"/]*`
	requestPath       = `(?:/[^/"]|\b//)(?:[^"]|\\")*?`

	parameter = `&[\w.%\[\]-]+=` // starts any query parameter but the first
	// The password in user:password@host may have any character if a port or a bracket shows that a host follows.
	// Otherwise it has no character that could precede an email address, such as a comma or a quote.
	userAndPassword = `[\w.-]*:/?(?:[^\s/"]\S*@([\w.-]+:\d|\[|\w+\()|[\w!#-&*+.=?^~-][\w!#-&*+./:=?@^~-]*@)`
	passwordValue   = `'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|\\".*?\\"|\{[^}]*\}|\S+`
)

var (
	anyURL = regexp.MustCompile(twiceQuotedURL + `|` + quotedURL + `|` + plainURL)
	// longQuery matches a query up to its last value. The values before that one may contain spaces.
	longQuery = regexp.MustCompile(`(\?[\w.%\[\]-]+=)(?:[^?":]|:[^\s?"])*` + parameter)
	// cutPassword matches the start of user:password, but not host:port.
	cutPassword = regexp.MustCompile(`^[^/:\[]*:\d*[^\d/,;)\s:.'"]`)
	hostAndPath = regexp.MustCompile(`^[^/:@]*(?::\d+)?/[^@]*$|^[^:@]*$`)

	otherSecrets = []struct {
		hint        string // Only a text that has this is searched.
		pattern     *regexp.Regexp
		replacement string
	}{
		// user:password@tcp(host)/database
		{"@", regexp.MustCompile(`[\w.-]*(?::\S*)?@((?:\w+\([^)\s]*\))?/)`), "$1"},
		{"@", regexp.MustCompile(userAndPassword), omitted + "@$1"},
		{`": `, regexp.MustCompile(`(` + requestBeforePath + `)` + requestPath + `(\\?": )`), "$1/" + omitted + "$2"},
		// a query without a scheme, and the rest of a query whose end was not recognized
		{"?", regexp.MustCompile(`(/[\w.$-]*)\?[\w.%-]+=[^\s"]*`), "$1"},
		{"&", regexp.MustCompile(parameter + `[^\s"]*`), ""},
		{"=", regexp.MustCompile(`(?i)((?:password|passwd|pwd) *= *)(?:` + passwordValue + `)`), "$1" + omitted},
		// Package url mistakes a password for a port.
		{"invalid port", regexp.MustCompile(`(invalid port) ":[^"]*"`), "$1"},
	}
)

// sanitize returns at most the first maxSearched characters of text, without their secrets. If it truncates the text,
// it also drops the last word and the end that the search has left unchanged, because a secret that is cut in two is
// not recognized.
func sanitize(text string) string {
	start := fmt.Sprintf("%.*s", maxSearched, text)
	clean := withoutSecrets(start)
	if len(start) == len(text) {
		return clean
	}
	const longestSecret = 1000 // bytes
	lastWord := clean[strings.LastIndex(clean, " ")+1:]
	dropped := min(len(lastWord), longestSecret)
	for dropped < min(longestSecret, len(clean)) && strings.HasSuffix(start, clean[len(clean)-dropped-1:]) {
		dropped++
	}
	return strings.ToValidUTF8(clean[:len(clean)-dropped], "") + omitted
}

func withoutSecrets(text string) string {
	if strings.Contains(text, "&") {
		text = longQuery.ReplaceAllString(text, "$1")
	}
	if strings.Contains(text, "://") {
		text = anyURL.ReplaceAllStringFunc(text, cleanURL)
	}
	for _, s := range otherSecrets {
		if strings.Contains(text, s.hint) {
			text = s.pattern.ReplaceAllString(text, s.replacement)
		}
	}
	return text
}

// cleanURL keeps only the scheme and the host of a URL, or of several without a space between them. The path goes too,
// because bot APIs and webhooks have their token there. It does not parse the URL, because a password may contain
// unescaped characters such as / and ?.
func cleanURL(match string) string {
	url := strings.TrimRight(match, `:,;.)'`)
	punctuation := match[len(url):]
	var query string
	if i := strings.IndexAny(url, "?#"); i >= 0 {
		query = url[i:]
		url = url[:i]
	}
	parts := strings.Split(url, "://")
	last := len(parts) - 1
	if strings.Contains(query, "@") && !hostAndPath.MatchString(parts[last]) { // The query may be part of a password.
		parts[last] = omitted
	}
	for i := 1; i < len(parts); i++ {
		if strings.Contains(parts[i], "/") { // The remaining parts may belong to this URL's path.
			parts = parts[:i+1]
		}
		parts[i] = hostOf(parts[i])
	}
	return strings.Join(parts, "://") + punctuation
}

// hostOf returns the host in the part of a URL between its scheme and its query, unless it may be part of a password.
func hostOf(address string) string {
	authority, path, _ := strings.Cut(address, "/")
	at := strings.LastIndex(authority, "@")
	switch {
	case strings.Contains(path, "@") && strings.ContainsAny(authority, ":@"): // The password may have a slash.
		return omitted
	case at < 0 && cutPassword.MatchString(authority):
		return omitted
	}
	return authority[at+1:]
}
