package mysqlstore

import (
	"embed"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// now is an SQL expression for the server's time in Unix milliseconds. It is constant within a statement and does not
// depend on the time zone. UNIX_TIMESTAMP(NOW(3)) would be an hour off when daylight saving time ends.
const now = "(UNIX_TIMESTAMP()*1000 + MICROSECOND(UTC_TIME(6)) DIV 1000)"

// layout holds the SQL fragments that differ between our own table and a table shared with Java consumers.
// They replace the {placeholders} in the files of the folder sql.
type layout struct {
	schemaFile   string   // the name of the file with the CREATE TABLE statement
	keyColumns   []string // the columns of the unique key, in its order
	useKey       string   // an index hint that keeps an UPDATE from scanning, and so locking, a small table
	ownColumn    string   // the one column of sql/insert.sql that differs between the two tables
	swapColumns  []string // the columns of sql/swap.sql that differ between the two tables
	expiryMargin string   // SQL for the time from the end of a lease to expire_time
	leaseEnd     string   // SQL for the end of a claim's lease
	hasDurations string   // SQL that is false for a claim that is corrupt because it lacks a duration
	state        string   // SQL for the state: CONSUMING, RELEASED, CONSUMED or PARKED
	expiry       string   // SQL for the time from which the record counts as absent
	fingerprint  string   // SQL for the fingerprint, or 0

	scanStatuses map[store.Status][]string // the values of the column status that a scan for a status reads
}

// native is the layout of our own table, which Java consumers do not share.
var native = layout{
	schemaFile:   "native",
	keyColumns:   []string{"scope", "tag", "id"},
	useKey:       " FORCE INDEX (PRIMARY)",
	ownColumn:    "fingerprint",
	swapColumns:  []string{"fingerprint"},
	expiryMargin: "retention_ms",
	leaseEnd:     "(expire_time - retention_ms)",
	hasDurations: "IFNULL(lease_ms, 0) > 0 AND retention_ms > 0",
	state:        "status",
	expiry:       "expire_time",
	fingerprint:  "IFNULL(fingerprint, 0)",
	scanStatuses: map[store.Status][]string{
		store.StatusRunning:  {rule.Consuming},
		store.StatusRetrying: {rule.Consuming, rule.Released},
		store.StatusDone:     {rule.Consumed},
		store.StatusDead:     {rule.Parked},
	},
}

//go:embed sql/*.sql
var sources embed.FS

// sqlFile returns the content of the embedded file sql/<name>.sql.
func sqlFile(name string) string {
	source, err := sources.ReadFile("sql/" + name + ".sql")
	if err != nil {
		panic(err) // Only a wrong file name in this package can cause this.
	}
	return string(source)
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
	}, l.swapColumns...)
	replacer := strings.NewReplacer(
		"{table}", table, "{keyColumns}", strings.Join(l.keyColumns, ", "),
		"{sameKey}", joinEach(l.keyColumns, "t.? = n.?", " AND "), "{assignments}", joinEach(swapped, "? = new_?", ", "),
		"{useKey}", l.useKey, "{ownColumn}", l.ownColumn, "{expiryMargin}", l.expiryMargin, "{leaseEnd}", l.leaseEnd,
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

func (l *layout) statements(table string) statements {
	return statements{
		insert:         l.render("insert", table, "{rows}"),
		complete:       l.render("complete", table, "{retention}", "{retention}{setFingerprint}", "{owned}"),
		read:           l.render("read", table, "{keys}"),
		swap:           l.render("swap", table, "{rows}"),
		renew:          l.render("renew", table, "{owned}"),
		saveSteps:      l.render("save_steps", table, "{steps}", "{owned}"),
		loadSteps:      l.render("load_steps", table, "{owned}"),
		scan:           l.render("scan", table, "{steps}", "{where}"),
		forget:         l.render("forget", table, "{keys}"),
		findExpired:    l.render("find_expired", table, "{range}", "{limit}"),
		sweep:          l.render("sweep", table, "{keys}", "{limit}"),
		heartbeat:      l.render("heartbeat", table, "{key}"),
		putMetadata:    l.render("put_metadata", table, "{rows}"),
		getMetadata:    l.render("get_metadata", table, "{groups}"),
		heartbeatReply: l.render("heartbeat_reply", table, "{own}", "{loss}"),
	}
}
