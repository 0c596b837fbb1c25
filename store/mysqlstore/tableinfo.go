package mysqlstore

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// tableInfo describes an existing table, as information_schema reports it.
type tableInfo struct {
	engine  string
	view    bool
	columns map[string]columnInfo
	indexes map[string]*index
}

type columnInfo struct {
	kind          string // in lower case, such as varbinary
	declared      string // such as varbinary(256)
	length        int64  // in bytes
	unsigned      bool
	nullable      bool
	hasDefault    bool
	charset       string // the character set of a text column; empty for other types
	chars         int64  // the length of a text column in characters
	autoIncrement bool
}

// change is a difference between the existing table and the expected schema, with the ALTER TABLE clause that
// fixes it.
type change struct{ problem, clause string }

// obstacle is a problem of the table that Migrate does not fix, with the remedy for the user.
type obstacle struct{ problem, remedy string }

type index struct {
	unique  bool
	partial bool // the index covers only a prefix of a column
	columns []string
}

// satisfies reports whether the existing column can be used in place of the expected one. A longer column can.
func (c columnInfo) satisfies(want column) bool {
	if c.nullable != want.nullable || c.unsigned || (want.hasDefault && !c.hasDefault && !c.nullable) {
		return false
	}
	switch want.kind {
	case "int":
		return c.kind == "int" || c.kind == "bigint"
	case "enum":
		return c.declared == want.kind+want.values
	case "binary":
		return c.kind == want.kind && c.length == want.length
	}
	return c.kind == want.kind && c.length >= want.length
}

func (l *tableInfo) readColumns(ctx context.Context, conn *sql.Conn, where string) error {
	query := "SELECT COLUMN_NAME, LOWER(DATA_TYPE), COALESCE(CHARACTER_OCTET_LENGTH, 0)," +
		" COLUMN_TYPE, LOCATE('unsigned', COLUMN_TYPE) > 0, IS_NULLABLE = 'YES'," +
		" COLUMN_DEFAULT IS NOT NULL OR LENGTH(EXTRA) > 0, LOCATE('auto_increment', EXTRA) > 0," +
		" COALESCE(CHARACTER_SET_NAME, SPACE(0)), COALESCE(CHARACTER_MAXIMUM_LENGTH, 0)" +
		" FROM information_schema.COLUMNS" + where
	var name string
	var c columnInfo
	targets := []any{
		&name, &c.kind, &c.length, &c.declared, &c.unsigned, &c.nullable, &c.hasDefault, &c.autoIncrement,
		&c.charset, &c.chars,
	}
	return sqlrows.ForEach(ctx, conn, query, targets, func() { l.columns[strings.ToLower(name)] = c })
}

func (l *tableInfo) readIndexes(ctx context.Context, conn *sql.Conn, where string) error {
	query := "SELECT INDEX_NAME, NON_UNIQUE = 0, SUB_PART IS NOT NULL, LOWER(COLUMN_NAME)" +
		" FROM information_schema.STATISTICS" + where + " ORDER BY INDEX_NAME, SEQ_IN_INDEX"
	var name, column string
	var unique, partial bool
	return sqlrows.ForEach(ctx, conn, query, []any{&name, &unique, &partial, &column}, func() {
		i := l.indexes[name]
		if i == nil {
			i = &index{unique: unique}
			l.indexes[name] = i
		}
		i.partial = i.partial || partial
		i.columns = append(i.columns, column)
	})
}

// problem describes in words how the table differs from the expected schema. A nil receiver stands for a
// missing table.
func (l *tableInfo) problem(want *layout, rules schemaRules) string {
	if l == nil {
		return "it is missing"
	}
	var problems []string
	for _, c := range l.changes(want, rules) {
		problems = append(problems, c.problem)
	}
	return strings.Join(problems, ", ")
}

// changes returns the changes that give the table the expected columns, engine and unique key.
func (l *tableInfo) changes(want *layout, rules schemaRules) []change {
	var changes []change
	for _, c := range want.columns() {
		switch have, found := l.columns[c.name]; {
		case !found:
			changes = append(changes, change{"column " + c.name + " is missing", "ADD COLUMN " + c.definition})
		case !have.satisfies(c):
			changes = append(changes, change{"column " + c.name + " is " + have.String(), "MODIFY COLUMN " + c.definition})
		}
	}
	if l.engine != "InnoDB" {
		changes = append(changes, change{"the engine is " + l.engine, "ENGINE=InnoDB"})
	}
	return append(changes, l.keyChanges(want, rules)...)
}

// String describes the column's type, nullability and default for error messages.
func (c columnInfo) String() string {
	text := c.declared
	if !c.nullable {
		text += " NOT NULL"
	}
	if !c.hasDefault && !c.nullable {
		return text + " without a default"
	}
	return text
}

// keyChanges returns the change that adds the table's unique key, if that is missing.
func (l *tableInfo) keyChanges(want *layout, rules schemaRules) []change {
	for _, i := range l.indexes {
		if i.isUniqueKey(want) {
			return nil
		}
	}
	list := " (" + strings.Join(want.keyColumns, ", ") + ")"
	if rules.replacesPrimaryKey() {
		return []change{{"it has no primary key" + list, l.dropPrimary() + "ADD PRIMARY KEY" + list}}
	}
	return []change{{"it has no unique key" + list, "ADD UNIQUE KEY dedup_uniq_key" + list}}
}

// isUniqueKey reports whether the index is the unique key that a layout needs.
func (i *index) isUniqueKey(want *layout) bool {
	return i.unique && !i.partial && slices.Equal(i.columns, want.keyColumns)
}

// dropPrimary returns the clauses that drop the existing primary key, if there is one. An AUTO_INCREMENT
// column gets another index, because MySQL requires one.
func (l *tableInfo) dropPrimary() string {
	primary, found := l.indexes["PRIMARY"]
	if !found {
		return ""
	}
	if first := primary.columns[0]; l.columns[first].autoIncrement {
		return "DROP PRIMARY KEY, ADD KEY dedup_counter (" + quoted(first) + "), "
	}
	return "DROP PRIMARY KEY, "
}

func quoted(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

// obstacles returns the schema problems that Migrate leaves to the user: additional unique keys, and additional
// columns that have no default and would make every INSERT fail.
func (l *tableInfo) obstacles(want *layout, rules schemaRules, table string) []obstacle {
	alter := "run: ALTER TABLE " + table + " "
	var found []obstacle
	for name, i := range l.indexes {
		// A primary key does no harm if Migrate replaces it, or if it begins with an AUTO_INCREMENT column.
		replaced := name == "PRIMARY" && (rules.replacesPrimaryKey() || l.columns[i.columns[0]].autoIncrement)
		if !i.unique || replaced || i.isUniqueKey(want) {
			continue
		}
		drop := "DROP INDEX " + quoted(name)
		if name == "PRIMARY" {
			drop = "DROP PRIMARY KEY"
		}
		found = append(found, obstacle{"its unique key " + name + " could make two records collide", alter + drop})
	}
	ours := map[string]bool{}
	for _, c := range want.columns() {
		ours[c.name] = true
	}
	for name, c := range l.columns {
		if !ours[name] && !c.nullable && !c.hasDefault {
			found = append(found, obstacle{"column " + name + " is not ours and has no default, so new records would fail",
				alter + "MODIFY COLUMN " + quoted(name) + " " + c.declared + " NULL"})
		}
	}
	found = append(found, rules.obstacles(l, want)...)
	slices.SortFunc(found, func(a, b obstacle) int { return strings.Compare(a.problem, b.problem) })
	return found
}
