package mysqlstore

import (
	"embed"
	"math"
	"strconv"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// sql/upsert.sql computes a decision for each existing row: one of these codes shifted left by codeShift, plus
// a number whose meaning depends on the code. The codes that end in Restored mean that a lost expiry was
// restored.
const (
	codeClaimed = iota + 1 // the number holds the attempt and the run count
	codeBusy               // the number is the remaining lease in milliseconds
	codeDone
	codeDead
	codeCorrupt
	codeNotOwner
	codeBusyRestored
	codeDoneRestored
	codeDeadRestored
	codeCompleted
	codeCompletedByOther
	codeLate
	codeRecreated
	codeRepaired
	codeRepeated // the same owner has already completed the record
	codeUsual    // every row was inserted, or completed by its own owner

	codeShift = 44

	// The statement returns insertIDBase minus the decision as its last insert ID. That is far larger than any
	// value of an AUTO_INCREMENT column, so the two cannot be confused.
	insertIDBase = math.MaxInt64
	usualID      = insertIDBase - codeUsual<<codeShift
)

var codeNames = [...]string{
	codeClaimed: "claimed", codeBusy: "busy", codeDone: "done", codeDead: "dead", codeCorrupt: "corrupt",
	codeNotOwner: "notOwner", codeBusyRestored: "busyRestored", codeDoneRestored: "doneRestored",
	codeDeadRestored: "deadRestored", codeCompleted: "completed", codeCompletedByOther: "completedByOther",
	codeLate: "late", codeRecreated: "recreated", codeRepaired: "repaired", codeRepeated: "repeated",
}

// now is an SQL expression for the server's time in Unix milliseconds. UTC_TIMESTAMP does not depend on the
// time zone and is constant within a statement.
const now = "(TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', UTC_TIMESTAMP(6)) DIV 1000)"

// firstNow is SQL for the current time, used in the first row of an upsert. It also presets LAST_INSERT_ID, through
// which the upsert returns its result, to the value that means "all rows succeeded normally".
var firstNow = "(" + nowIfAutocommit + " + 0 * LAST_INSERT_ID(" + strconv.FormatInt(usualID, 10) + "))"

// expirySlack is by how many milliseconds a record's expire_time may be too late before a claim corrects it. It is
// longer than any wait for a row lock, during which the statement's current time falls behind.
const expirySlack = "60000"

// zeroOwner is the SQL literal for the owner ID of rows that have none, such as rows written by Java
// consumers.
const zeroOwner = "X'00000000000000000000000000000000'"

// layout holds the SQL fragments that differ between our own table and a table shared with Java consumers.
// They replace the {placeholders} in the files of the folder sql.
type layout struct {
	schemaFile    string   // the name of the file with the CREATE TABLE statement
	keyColumns    []string // the columns that hold the key, those of the unique key first
	uniqueColumns int      // how many of keyColumns form the unique key
	extraColumns  string   // additional columns that an upsert inserts
	expiryMargin  string   // SQL for the time from the end of a lease to expire_time
	releasedTTL   string   // SQL for the time from a release to expire_time
	leaseEnd      string   // SQL for the end of a claim's lease
	state         string   // SQL for the state: CONSUMING, RELEASED, CONSUMED or PARKED
	absent        string   // SQL condition: the record has expired and counts as absent
	leaseKnown    string   // SQL condition: lease_ms holds the claim's lease
	latestExpiry  string   // SQL for the latest valid expire_time of a done record

	scanStatuses    map[store.Status][]string // the values of the column status that a filtered scan reads in turn
	sweepConditions []string                  // conditions on status that cover all rows and can use the index

	setDecided  string // SQL assignments that store the state after an upsert's decision
	setReleased string // SQL assignments that mark a claim as released
	setDead     string // SQL assignments that mark a record as dead
}

// native is the layout of our own table, which Java consumers do not share.
var native = layout{
	schemaFile:    "native",
	keyColumns:    []string{"key_hash", "application", "topic", "tag", "id"},
	uniqueColumns: 1,
	expiryMargin:  "horizon_ms",
	releasedTTL:   "horizon_ms",
	leaseEnd:      "(expire_time - horizon_ms)",
	state:         "status",
	absent:        "expire_time <= {now}",
	leaseKnown:    "1",
	latestExpiry:  "{now} + keep_ms",
	scanStatuses: map[store.Status][]string{
		store.StatusRunning:  {rule.Consuming},
		store.StatusRetrying: {rule.Consuming, rule.Released},
		store.StatusDone:     {rule.Consumed},
		store.StatusDead:     {rule.Parked},
	},
	sweepConditions: []string{
		"status = 'CONSUMED'", "status = 'CONSUMING'", "status = 'RELEASED'", "status = 'PARKED'",
		"status NOT IN ('CONSUMED', 'CONSUMING', 'RELEASED', 'PARKED')",
	},
	setDecided: `status = CASE
	WHEN {code} = {claimed.code} THEN 'CONSUMING'
	WHEN {code} IN ({ended.codes}) THEN 'CONSUMED'
	ELSE status END,`,
	setReleased: "status = 'RELEASED'",
	setDead:     "status = 'PARKED'",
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
	upsert, readBack, renew, deadLetter, fencingToken   []string
	lookUp, saveSteps, loadSteps                        []string
	scan, forget, findExpired, sweep                    []string
	heartbeat, heartbeatReply, putMetadata, getMetadata []string
	release                                             [2][]string // index 1 if the handler ran, 0 if it did not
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
		parts, text = append(parts, before), after
	}
	return append(parts, text)
}

// fill replaces the {placeholders} in SQL text that are the same for all calls, such as the table name, the column
// names and the current time.
func (l *layout) fill(text, table string) string {
	pairs := []string{
		"{table}", table, "{keyColumns}", strings.Join(l.keyColumns, ", "), "{extraColumns}", l.extraColumns,
		"{uniqueKey}", strings.Join(l.keyColumns[:l.uniqueColumns], ", "),
		"{expiryMargin}", l.expiryMargin, "{releasedTTL}", l.releasedTTL,
		"{leaseEnd}", l.leaseEnd, "{state}", l.state, "{absent}", l.absent,
		"{leaseKnown}", l.leaseKnown, "{latestExpiry}", l.latestExpiry,
		"{wasAbsent}", strings.ReplaceAll(l.absent, "{now}", "{rowNow}"),
		"{wasLatestExpiry}", strings.ReplaceAll(l.latestExpiry, "{now}", "{rowNow}"),
		"{setDecided}", l.setDecided, "{setReleased}", l.setReleased, "{setDead}", l.setDead,
	}
	// The layout's fragments contain placeholders themselves, nested at most two levels deep.
	for range 3 {
		text = strings.NewReplacer(pairs...).Replace(text)
	}
	pairs = append(codePlaceholders(),
		"{expirySlack}", expirySlack, "{now}", nowIfSafeSession, "{rowNow}", "VALUES(change_time)")
	return strings.NewReplacer(pairs...).Replace(text)
}

// codePlaceholders returns the placeholders and values for the result codes of sql/upsert.sql. For example,
// {busy.code} is codeBusy, and {busy} is codeBusy shifted left to leave room for the remaining lease.
func codePlaceholders() []string {
	pairs := []string{
		"{code}", "(decision >> " + strconv.Itoa(codeShift) + ")",
		"{insertIDBase}", strconv.FormatInt(insertIDBase, 10),
	}
	for code, name := range codeNames {
		if name != "" {
			pairs = append(pairs, "{"+name+"}", strconv.Itoa(code<<codeShift), "{"+name+".code}", strconv.Itoa(code))
		}
	}
	var ended []string
	for _, code := range []int{codeCompleted, codeLate, codeRecreated, codeRepaired} {
		ended = append(ended, strconv.Itoa(code))
	}
	return append(pairs, "{ended.codes}", strings.Join(ended, ", "))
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
	t := statements{
		upsert:         l.render("upsert", table, "{rows}"),
		readBack:       l.render("read_back", table, "{keys}"),
		lookUp:         l.render("look_up", table, "{keys}"),
		renew:          l.render("renew", table, "{owned}"),
		deadLetter:     l.render("dead_letter", table, "{retention}", "{retention}", "{owned}"),
		fencingToken:   l.render("fencing_token", table, "{owned}"),
		saveSteps:      l.render("save_steps", table, "{steps}", "{owned}"),
		loadSteps:      l.render("load_steps", table, "{owned}"),
		scan:           l.render("scan", table, "{steps}", "{where}"),
		forget:         l.render("forget", table, "{keys}"),
		findExpired:    l.render("find_expired", table, "{status}", "{limit}"),
		sweep:          l.render("sweep", table, "{keys}"),
		heartbeat:      l.render("heartbeat", table, "{row}"),
		putMetadata:    l.render("put_metadata", table, "{rows}"),
		getMetadata:    l.render("get_metadata", table, "{groups}"),
		heartbeatReply: l.render("heartbeat_reply", table, "{own}", "{loss}"),
	}
	release := l.render("release", table, "{owned}")
	for ran := range t.release {
		t.release[ran] = []string{strings.ReplaceAll(release[0], "{ran}", strconv.Itoa(ran)), release[1]}
	}
	return t
}
