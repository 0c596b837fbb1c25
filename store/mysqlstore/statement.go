package mysqlstore

import (
	"encoding/hex"
	"strconv"
	"strings"
)

// statement builds SQL text. The store prepares no statements; DECISIONS.md says why.
type statement struct{ text []byte }

func newStatement(text string) *statement { return &statement{text: []byte(text)} }

// sqlText is an argument that is SQL itself.
type sqlText string

// add appends text, and replaces each ? with an argument: nil, an int64, a []byte or an sqlText. Values become numbers
// and hex literals. These mean the same under every sql_mode, character set and driver option, and cannot inject SQL.
func (q *statement) add(text string, args ...any) {
	for _, arg := range args {
		before, after, _ := strings.Cut(text, "?")
		q.text = append(q.text, before...)
		text = after
		switch arg := arg.(type) {
		case sqlText:
			q.text = append(q.text, arg...)
		case int64:
			q.text = strconv.AppendInt(q.text, arg, 10)
		case []byte:
			q.text = append(hex.AppendEncode(append(q.text, "X'"...), arg), '\'')
		case nil:
			q.text = append(q.text, "NULL"...)
		}
	}
	q.text = append(q.text, text...)
}

// separate appends the separator of a list before each element but the first.
func (q *statement) separate(i int, separator string) {
	if i > 0 {
		q.text = append(q.text, separator...)
	}
}

func (q *statement) String() string { return string(q.text) }
