package mysqlstore

import (
	"embed"
	"regexp"
	"strconv"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// now is an SQL expression for the server's time in Unix milliseconds. It is constant within a statement and does not
// depend on the time zone. UNIX_TIMESTAMP(NOW(3)) would be an hour off when daylight saving time ends.
const now = "(UNIX_TIMESTAMP()*1000 + MICROSECOND(UTC_TIME(6)) DIV 1000)"

// layout holds the SQL fragments that differ between our own table and a table shared with Java consumers.
// They replace the {placeholders} in the files in the sql directory.
type layout struct {
	schemaFile   string   // the name of the file with the CREATE TABLE statement
	keyColumns   []string // the columns of the unique key, in its order
	extraColumns []string // the columns that only this format has; sql/insert.sql writes the first, sql/swap.sql all
	expiryMargin string   // SQL for the time from the end of a lease to expire_time
	leaseEnd     string   // SQL for the end of a claim's lease
	hasDurations string   // SQL that is false for a claim that is corrupt because it lacks a duration
	state        string   // SQL for the state: CONSUMING, RELEASED, CONSUMED or DEAD
	expiry       string   // SQL for the time from which the record counts as absent
	fingerprint  string   // SQL for the fingerprint, or 0

	scanStatuses map[store.Status][]string // the values of the status column that a scan for a status reads

	// allowsHashKey accepts a unique key that MariaDB has made a hash, because the columns are too long for a B-tree.
	allowsHashKey bool
}

//go:embed sql/*.sql
var sources embed.FS

// sqlFile returns the content of the embedded file sql/<name>.sql. It undoes Git's conversion of line endings, which
// our .gitattributes cannot prevent in a user's vendor directory.
func sqlFile(name string) string {
	source, err := sources.ReadFile("sql/" + name + ".sql")
	if err != nil {
		panic(err) // Only a wrong file name in this package can cause this.
	}
	return strings.ReplaceAll(string(source), "\r\n", "\n")
}

// statements holds the SQL statements for one table. Each is split into fragments at the placeholders that a
// call fills in, such as its keys.
type statements struct {
	insert, complete, renew, read, swap                 []string
	saveSteps, loadSteps                                []string
	scan, forget, findExpired, sweep                    []string
	heartbeat, heartbeatReply, putMetadata, getMetadata []string
}

// render loads an SQL file, fills in the layout and the table name, and splits the statement at the given
// placeholders.
func (l *layout) render(file, table string, placeholders ...string) []string {
	text := l.fill(compactSQL(sqlFile(file)), table)
	parts := []string{}
	for _, fragments := range placeholders {
		before, after, found := strings.Cut(text, fragments)
		if !found {
			panic("sql/" + file + ".sql has no " + fragments)
		}
		parts = append(parts, before)
		text = after
	}
	return append(parts, text)
}

// fill replaces the {placeholders} in SQL text that are the same for all calls, such as the table name, the column
// names and the current time.
func (l *layout) fill(text, table string) string {
	swapped := append([]string{
		"status", "owner", "attempts", "runs", "lease_ms", "retention_ms", "fencing_token", "expire_time",
	}, l.extraColumns...)
	replacer := strings.NewReplacer(
		"{table}", table, "{keyColumns}", strings.Join(l.keyColumns, ", "),
		"{sameKey}", joinEach(l.keyColumns, "t.? = n.?", " AND "), "{assignments}", joinEach(swapped, "? = n.new_?", ", "),
		"{extraColumn}", l.extraColumns[0],
		"{expiryMargin}", l.expiryMargin, "{leaseEnd}", l.leaseEnd,
		"{state}", l.state, "{expiry}", l.expiry, "{absent}", "{expiry} <= {now}", "{fingerprint}", l.fingerprint,
		"{hasDurations}", l.hasDurations,
		"{record}", recordColumns, "{clock}", now, "{nowIfAutocommit}", nowIfAutocommit, "{now}", nowIfSafeSession,
	)
	for range 3 { // The replacements contain placeholders themselves, nested at most two levels deep.
		text = replacer.Replace(text)
	}
	return text
}

// joinEach puts each name in place of the ? of a pattern, and joins the results.
func joinEach(names []string, pattern, separator string) string {
	parts := make([]string, len(names))
	for i, name := range names {
		parts[i] = strings.ReplaceAll(pattern, "?", name)
	}
	return strings.Join(parts, separator)
}

// compactSQL removes the leading comment of an SQL file and joins the other lines into one.
func compactSQL(source string) string {
	lines := strings.Split(strings.TrimSpace(source), "\n")
	for strings.HasPrefix(lines[0], "--") {
		lines = lines[1:]
	}
	for i, line := range lines {
		lines[i] = strings.TrimSpace(line)
	}
	return strings.Join(lines, " ")
}

// statements returns the statements for a table. Those that change several rows get the index hint, which may be empty.
func (l *layout) statements(table, hint string) statements {
	return statements{
		insert:         l.render("insert", table, "{rows}"),
		complete:       l.render("complete", table+hint, "{retention}", "{retention}{setFingerprint}", "{owned}"),
		read:           l.render("read", table, "{keys}"),
		swap:           l.render("swap", table+" t"+hint, "{rows}"),
		renew:          l.render("renew", table+hint, "{owned}"),
		saveSteps:      l.render("save_steps", table+hint, "{steps}", "{owned}"),
		loadSteps:      l.render("load_steps", table, "{owned}"),
		scan:           l.render("scan", table, "{steps}", "{where}"),
		forget:         l.render("forget", table, "{keys}"),
		findExpired:    l.render("find_expired", table, "{useKey}", "{range}", "{limit}"),
		sweep:          l.render("sweep", table+" t"+hint, "{keys}"),
		heartbeat:      l.render("heartbeat", table, "{key}"),
		putMetadata:    l.render("put_metadata", table, "{rows}"),
		getMetadata:    l.render("get_metadata", table, "{groups}"),
		heartbeatReply: l.render("heartbeat_reply", table, "{own}", "{loss}"),
	}
}

// column is an expected column of the table, parsed from the CREATE TABLE statement.
type column struct {
	name       string
	kind       string // in lower case, such as varbinary
	length     int64  // in bytes, 0 for numbers
	values     string // of an ENUM, such as ('A','B')
	nullable   bool
	hasDefault bool // also true for a nullable column
	definition string
}

var columnPattern = regexp.MustCompile(`(?m)^  ([a-z_]+) +([A-Z]+)(?:\((\d+)\)|(\('.*'\)))? +(NOT )?NULL(.*?),$`)

func (l *layout) columns() []column {
	var columns []column
	for _, m := range columnPattern.FindAllStringSubmatch(sqlFile(l.schemaFile), -1) {
		length, _ := strconv.ParseInt(m[3], 10, 64) // Numeric types have no length, which gives 0.
		columns = append(columns, column{
			name: m[1], kind: strings.ToLower(m[2]), length: length,
			values: m[4], nullable: m[5] == "", hasDefault: m[5] == "" || strings.Contains(m[6], " DEFAULT "),
			definition: strings.Join(strings.Fields(strings.TrimSuffix(m[0], ",")), " "),
		})
	}
	return columns
}
