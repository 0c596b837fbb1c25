// Package mysqldsn parses lists of MySQL DSNs, such as a list of shards, and explains errors about a DSN. It does not
// link the driver.
package mysqldsn

import (
	"regexp"
	"strings"
)

// server matches the part of a DSN from its server to the next space.
var server = regexp.MustCompile(`((tcp[46]?|unix)\([^)]*\)|@(tcp[46]?|unix)?)/\S*`)

// Split splits a list of DSNs at line breaks and spaces, except for spaces within a password. Commas are not
// separators, because both passwords and parameters may contain them.
func Split(list string) (all []string) {
	for line := range strings.Lines(list) {
		line = strings.TrimSpace(line)
		servers := server.FindAllStringIndex(line, -1)
		start := 0
		for _, at := range servers[:max(len(servers)-1, 0)] {
			all = append(all, strings.Trim(line[start:at[1]], " \t,;"))
			start = at[1]
		}
		if line != "" {
			all = append(all, strings.TrimSpace(line[start:]))
		}
	}
	return all
}

// FindPassword returns the password of the first DSN in list that differs from dsn in nothing else.
func FindPassword(list, dsn string) (password string, found bool) {
	want, _ := cutPassword(strings.TrimSpace(dsn))
	for _, other := range Split(list) {
		if rest, password := cutPassword(other); rest == want {
			return password, true
		}
	}
	return "", false
}

// cutPassword splits a DSN as the driver does: the password is between the first colon and the last @ before the last
// slash.
func cutPassword(dsn string) (rest, password string) {
	at := strings.LastIndexByte(dsn[:strings.LastIndexByte(dsn, '/')+1], '@')
	if at < 0 {
		return dsn, ""
	}
	user, password, _ := strings.Cut(dsn[:at], ":")
	return user + dsn[at:], password
}

// Explain returns the cause and the remedy if the driver has rejected a DSN because its time zone is unknown, and ""
// for any other error. The text contains no part of the DSN.
func Explain(err error) string {
	if err == nil || !strings.HasPrefix(err.Error(), "unknown time zone ") { // time.LoadLocation has no error type.
		return ""
	}
	return "the DSN's time zone is unknown; check its name, and install tzdata or import the Go package time/tzdata"
}
