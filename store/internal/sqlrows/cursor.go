package sqlrows

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Cursor is the position of a scan. A scan reads the rows of one status value after another, so the cursor holds the
// index of the current value (Stage) and the last row read.
type Cursor struct {
	Stage   int
	Expires int64
	Names   []string // the last row's unique key values; empty before the first row
}

// String encodes the cursor in the form that ParseCursor reads.
func (c Cursor) String() string {
	text := fmt.Sprintf("%d.%d", c.Stage, c.Expires)
	for _, name := range c.Names {
		text += fmt.Sprintf(".%x", name)
	}
	return text
}

// ParseCursor decodes the cursor of a scan with so many stages, over a table with so many unique key columns.
func ParseCursor(text string, stages, keyColumns int) (Cursor, error) {
	if text == "" {
		return Cursor{}, nil
	}
	fields := strings.Split(text, ".")
	invalid := fmt.Errorf("%w: Query.After is not a Page.Next of this query", store.ErrInvalid)
	if len(fields) != 2+keyColumns {
		return Cursor{}, invalid
	}
	var c Cursor
	var errStage, errExpires error
	c.Stage, errStage = strconv.Atoi(fields[0])
	c.Expires, errExpires = strconv.ParseInt(fields[1], 10, 64)
	if errStage != nil || errExpires != nil || c.Stage < 0 || c.Stage >= max(stages, 1) {
		return Cursor{}, invalid
	}
	for _, field := range fields[2:] {
		name, err := hex.DecodeString(field)
		if err != nil {
			return Cursor{}, invalid
		}
		c.Names = append(c.Names, string(name))
	}
	return c, nil
}
