package formats

import (
	"crypto/rand"
	"database/sql"
	"encoding/binary"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib" // registers the driver "pgx"
	"github.com/redis/go-redis/v9"
	_ "modernc.org/sqlite" // registers the driver "sqlite"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// server is an empty database. Its methods dump and load work on the raw data, without the library.
type server interface {
	open(t *testing.T) store.Store // opens the store as a consumer does at its start
	dump(t *testing.T) string
	load(t *testing.T, dump string)
}

type redisServer struct {
	*redis.Client
	options redisstore.Options
}

func newRedis(t *testing.T, o redisstore.Options) redisServer {
	client := redis.NewClient(&redis.Options{Addr: testserver.Redis(t).Addr()})
	t.Cleanup(func() { client.Close() })
	return redisServer{client, o}
}

func (r redisServer) open(t *testing.T) store.Store {
	s, err := redisstore.New(r.Client, r.options)
	must(t, err)
	return s
}

// dump returns the Redis commands that restore the data, one on each line. Strings are quoted as in Go.
func (r redisServer) dump(t *testing.T) string {
	ctx := t.Context()
	now := time.Now()
	var text strings.Builder
	names, err := r.Keys(ctx, "*").Result()
	must(t, err)
	for _, name := range slices.Sorted(slices.Values(names)) {
		ttl := r.PTTL(ctx, name).Val()
		if ttl < time.Minute {
			continue // A done key has its full record for 30 seconds. Afterwards only its compact record is left.
		}
		if strings.HasPrefix(name, "dedup:compact:{") {
			continue // Only a cluster reads these 256 copies of the marker.
		}
		if r.Type(ctx, name).Val() == "string" {
			fmt.Fprintf(&text, "SET %+q %+q\n", name, relativeTimes(r.Get(ctx, name).Val(), now))
		}
		fields := r.HGetAll(ctx, name).Val()
		for _, field := range slices.Sorted(maps.Keys(fields)) {
			value := relativeTimes(fields[field], now)
			if strings.HasPrefix(name, "dedup:done:") {
				value = relativeBucketTimes(field, fields[field], now)
			}
			fmt.Fprintf(&text, "HSET %+q %+q %+q\n", name, field, value)
		}
		fmt.Fprintf(&text, "PEXPIRE %+q %d\n", name, ttl.Milliseconds())
	}
	return text.String()
}

// relativeBucketTimes replaces the times in a field of compact records; see store/redisstore/lua/bucket.lua.
func relativeBucketTimes(field, value string, now time.Time) string {
	relative := func(at string) string {
		return fmt.Sprintf("<s%+d>", int64(binary.BigEndian.Uint32([]byte(at)))-now.Unix())
	}
	if field == "h" {
		return relative(value) + relative(value[4:])
	}
	return relative(value) + value[4:]
}

func (r redisServer) load(t *testing.T, dump string) {
	now := time.Now()
	for line := range strings.Lines(dump) {
		var args []any
		for rest := strings.TrimSpace(line); rest != ""; {
			word, err := strconv.QuotedPrefix(rest)
			if err != nil {
				word, _, _ = strings.Cut(rest, " ")
			}
			rest = strings.TrimPrefix(rest[len(word):], " ")
			if unquoted, err := strconv.Unquote(word); err == nil {
				word = unquoted
			}
			args = append(args, absoluteTimes(word, now))
		}
		must(t, r.Do(t.Context(), args...).Err())
	}
}

type sqlServer struct {
	db          *sql.DB
	newStore    func() (store.Store, error)
	definitions func() []string // returns the statements that create the tables
	tables      []string
	bytesFormat string // the fmt format that writes bytes as an SQL literal
}

func newMySQL(t *testing.T) server {
	dsn := "root@tcp(" + testserver.SharedSQL(t) + ")/"
	name := createForTest(t, openDB(t, "mysql", dsn), "DATABASE", "")
	connector, err := mysql.MySQLDriver{}.OpenConnector(dsn + name)
	must(t, err)
	db := sql.OpenDB(mysqlstore.Connector(connector))
	t.Cleanup(func() { db.Close() })
	s, err := mysqlstore.New(db, mysqlstore.Options{})
	must(t, err)
	plan, err := s.Plan(t.Context())
	must(t, err)
	return sqlServer{
		db: db, tables: []string{"dedup_record"}, bytesFormat: "x'%x'",
		newStore:    func() (store.Store, error) { return s, s.Migrate(t.Context()) },
		definitions: func() []string { return plan },
	}
}

func newPostgres(t *testing.T) server {
	address := testserver.Shared(t, "DEDUP_TEST_POSTGRES")
	name := createForTest(t, openDB(t, "pgx", testserver.PostgresDSN(address)), "SCHEMA", " CASCADE")
	db := openDB(t, "pgx", testserver.PostgresDSN(address, "search_path="+name))
	s, err := pgstore.New(db, pgstore.Options{})
	must(t, err)
	return sqlServer{
		db: db, tables: []string{"dedup_record", "dedup_record_metadata"}, bytesFormat: `'\x%x'`,
		newStore:    func() (store.Store, error) { return s, s.Migrate(t.Context()) },
		definitions: func() []string { return splitStatements(s.Schema()) },
	}
}

func newSQLite(t *testing.T) server {
	path := filepath.Join(t.TempDir(), "records.db")
	db := openDB(t, "sqlite", path)
	return sqlServer{
		db: db, tables: []string{"dedup_record", "dedup_record_metadata"}, bytesFormat: "x'%x'",
		newStore: func() (store.Store, error) {
			s, err := sqlitestore.Open(t.Context(), path, sqlitestore.Options{})
			if err == nil {
				t.Cleanup(func() { s.Close() })
			}
			return s, err
		},
		definitions: func() (all []string) {
			for _, row := range query(t, db, "SELECT sql FROM sqlite_master WHERE sql IS NOT NULL") {
				all = append(all, row[0].(string))
			}
			return all
		},
	}
}

func (s sqlServer) open(t *testing.T) store.Store {
	records, err := s.newStore()
	must(t, err)
	must(t, records.Check(t.Context()))
	return records
}

func (s sqlServer) dump(t *testing.T) string {
	statements := s.definitions()
	for _, table := range s.tables {
		for _, row := range query(t, s.db, "SELECT * FROM "+table) {
			var literals []string
			for _, value := range row {
				literals = append(literals, s.literal(value))
			}
			statements = append(statements, "INSERT INTO "+table+" VALUES ("+strings.Join(literals, ", ")+")")
		}
	}
	return relativeTimes(strings.Join(statements, ";\n")+";\n", time.Now())
}

func (s sqlServer) literal(value any) string {
	switch v := value.(type) {
	case nil:
		return "NULL"
	case string:
		return "'" + v + "'"
	case []byte:
		return fmt.Sprintf(s.bytesFormat, v)
	}
	return fmt.Sprint(value)
}

func (s sqlServer) load(t *testing.T, dump string) {
	for _, statement := range splitStatements(absoluteTimes(dump, time.Now())) {
		_, err := s.db.Exec(statement)
		must(t, err)
	}
}

// splitStatements splits a script in which each statement ends with a semicolon and a newline.
func splitStatements(script string) []string {
	return strings.Split(strings.TrimSuffix(script, ";\n"), ";\n")
}

func openDB(t *testing.T, driver, dsn string) *sql.DB {
	db, err := sql.Open(driver, dsn)
	must(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

// createForTest creates a database or a schema, returns its name, and drops it when the test ends.
func createForTest(t *testing.T, db *sql.DB, kind, dropOptions string) string {
	name := "test_" + strings.ToLower(rand.Text()[:12])
	_, err := db.Exec("CREATE " + kind + " " + name)
	must(t, err)
	t.Cleanup(func() {
		_, err := db.Exec("DROP " + kind + " " + name + dropOptions)
		must(t, err)
	})
	return name
}

func query(t *testing.T, db *sql.DB, statement string) (all [][]any) {
	rows, err := db.Query(statement)
	must(t, err)
	defer rows.Close()
	columns, err := rows.Columns()
	must(t, err)
	for rows.Next() {
		row := make([]any, len(columns))
		pointers := make([]any, len(columns))
		for i := range row {
			pointers[i] = &row[i]
		}
		must(t, rows.Scan(pointers...))
		all = append(all, row)
	}
	must(t, rows.Err())
	return all
}
