// Package pgdsn reads and writes PostgreSQL connection strings without linking a driver. The drivers quote parts of a
// malformed string in their errors, which can reveal the password, so they are only given strings produced by [Format].
package pgdsn

import (
	"cmp"
	"errors"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

var (
	errForm = errors.New("must be postgres://user:password@host:port/database?parameter=value, " +
		"or key=value pairs such as host=db dbname=orders password='a b'")
	errURL = errors.New("the URL is malformed; check the port, and percent-encode special characters in the " +
		"user name and password, such as %40 for @ and %2F for /")
	errMisplaced = errors.New("the password was parsed as part of another value; check for an empty value or a " +
		"wrong separator before it")
)

var (
	keyword     = regexp.MustCompile(`^[\w.]+$`)
	pair        = regexp.MustCompile(`(?s)^([\w.]+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^\s'\\]|\\.)(?:[^\s\\]|\\.)*)|$)\s*`)
	escaped     = regexp.MustCompile(`(?s)\\(.)`)
	hostAndPort = regexp.MustCompile(`^(\[[^]]+]|[^:]*)(?::([0-9]{1,5}))?$`)
	hasPassword = regexp.MustCompile(`(?i)(password|pwd)\s*=|://.*@`)
)

// Parse parses a URL or keyword/value pairs into a map keyed by libpq keyword. Its errors never include dsn.
func Parse(dsn string) (map[string]string, error) {
	parse := parsePairs
	dsn = strings.TrimSpace(dsn)
	if strings.HasPrefix(dsn, "postgres://") || strings.HasPrefix(dsn, "postgresql://") {
		parse = parseURL
	}
	params, err := parse(dsn)
	if err != nil {
		return nil, err
	}
	for name, value := range params {
		if !strings.HasSuffix(name, "password") && hasPassword.MatchString(value) {
			return nil, errMisplaced
		}
	}
	if database, ok := params["database"]; ok { // pgx accepts both keywords
		params["dbname"] = database
		delete(params, "database")
	}
	return params, nil
}

// Format returns the parameters as keyword/value pairs. The result may contain the password: never print it.
func Format(params map[string]string) string {
	escape := strings.NewReplacer(`\`, `\\`, `'`, `\'`)
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(params)) {
		pairs = append(pairs, name+"='"+escape.Replace(params[name])+"'")
	}
	return strings.Join(pairs, " ")
}

// SplitHosts returns a copy of the parameters for each listed host, containing only that host and its port.
func SplitHosts(params map[string]string) (each []map[string]string) {
	ports := strings.Split(params["port"], ",")
	for i, host := range strings.Split(params["host"], ",") {
		one := maps.Clone(params)
		one["host"] = host
		if len(ports) > 1 {
			one["port"] = ports[min(i, len(ports)-1)]
		}
		each = append(each, one)
	}
	return each
}

// FindPassword returns the password of the connection string text, if it differs from dsn in nothing else.
func FindPassword(text, dsn string) (password string, found bool) {
	got, err := Parse(text)
	want, _ := Parse(dsn) // An invalid one has no parameters.
	password = got["password"]
	delete(got, "password")
	delete(want, "password")
	return password, err == nil && maps.Equal(got, want)
}

func parsePairs(dsn string) (map[string]string, error) {
	params := map[string]string{}
	for dsn != "" {
		m := pair.FindStringSubmatch(dsn)
		if m == nil {
			return nil, errForm
		}
		params[m[1]] = escaped.ReplaceAllString(m[2]+m[3], "$1")
		dsn = dsn[len(m[0]):]
	}
	return params, nil
}

// urlParts splits a URL into the text before the hosts, the hosts, and the rest. It does not match if the rest has an
// @. That happens if the password has an unescaped / or ?, and a part of the password would then be taken for a host.
var urlParts = regexp.MustCompile(`^(\w+://(?:[^/?#]*@)?)([^/?#@]*)([/?][^#@]*)?$`)

func parseURL(dsn string) (map[string]string, error) {
	m := urlParts.FindStringSubmatch(dsn)
	if m == nil {
		return nil, errURL
	}
	u, err := url.Parse(m[1] + "host" + m[3]) // Package url cannot read every list of hosts.
	if err != nil {
		return nil, errURL
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, errURL
	}
	params, err := parseHosts(m[2])
	if err != nil {
		return nil, err
	}
	params["user"] = u.User.Username()
	params["password"], _ = u.User.Password()
	params["dbname"] = strings.TrimPrefix(u.Path, "/")
	for name := range query {
		if !keyword.MatchString(name) {
			return nil, errURL
		}
		params[name] = query.Get(name)
	}
	maps.DeleteFunc(params, func(_, value string) bool { return value == "" })
	return params, nil
}

// parseHosts turns a list such as "a:1,b:2" into the parameters host and port.
func parseHosts(list string) (map[string]string, error) {
	var hosts, ports []string
	hasPort := false
	for address := range strings.SplitSeq(list, ",") {
		m := hostAndPort.FindStringSubmatch(address)
		if m == nil {
			return nil, errURL
		}
		host, err := url.PathUnescape(strings.Trim(m[1], "[]"))
		if err != nil {
			return nil, errURL
		}
		hosts = append(hosts, host)
		ports = append(ports, cmp.Or(m[2], "5432"))
		hasPort = hasPort || m[2] != ""
	}
	params := map[string]string{"host": strings.Join(hosts, ",")}
	if hasPort { // Otherwise the driver reads PGPORT.
		params["port"] = strings.Join(ports, ",")
	}
	return params, nil
}
