package oncall

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	noteRepeated     = "an earlier row has the same key, so check this one before you add it"
	noteOmitted      = "its key also has open dead letters outside this list"
	noteSteps        = "has saved steps, so it has partly run"
	noteStepsUnknown = "may have saved steps"
)

// deadLetterRows collects the dead letters of a CSV export, and merges duplicates so that an amount is counted once.
// The zero value is ready to use.
type deadLetterRows struct {
	rows      []*deadLetterRow
	keys      map[store.Key]bool
	mergeable map[rowContent]*deadLetterRow
}

// deadLetterRow shows the first of its dead letters.
type deadLetterRow struct {
	first  ops.Entry
	values []ops.FieldValue
	count  int
	notes  []string
}

// rowContent is what the dead letters of one row have in common.
type rowContent struct {
	key         store.Key
	fingerprint store.Fingerprint
	values      string
}

func (d *deadLetterRows) add(e ops.Entry, values []ops.FieldValue, facts ops.ExportFacts) {
	if d.keys == nil {
		d.keys = map[store.Key]bool{}
		d.mergeable = map[rowContent]*deadLetterRow{}
	}
	content := rowContent{e.Key.Bounded(), facts.Fingerprint, fmt.Sprintf("%q", values)}
	canMerge := e.Key.ID != "" && !keyexpr.IsUnset(e.Key.ID) && !e.IsConflict() && !facts.Shadow && canCompare(values)
	row := d.mergeable[content]
	if row == nil || !canMerge {
		row = &deadLetterRow{first: e, values: values}
		row.noteIf(e.Key.ID != "" && d.keys[content.key], noteRepeated)
		d.rows = append(d.rows, row)
		d.keys[content.key] = true
	}
	if canMerge {
		d.mergeable[content] = row
	}
	row.count++
	row.noteIf(e.Message.Note != nil, messageNote(e))
	row.noteIf(facts.Steps, noteSteps)
	row.noteIf(facts.StepsUnknown && !facts.Steps, noteStepsUnknown)
	row.noteIf(facts.OthersOmitted, noteOmitted)
}

func (d *deadLetterRows) write(w rowWriter) error {
	for _, row := range d.rows {
		notes := row.notes
		if row.count > 1 {
			count := fmt.Sprintf("%d dead letters with the same key and values, listed once", row.count)
			notes = slices.Concat([]string{count}, notes)
		}
		// A semicolon would move the amount to another column where Excel splits cells at semicolons too.
		if err := w.csvRow(row.first, row.values, strings.Join(notes, " | ")); err != nil {
			return err
		}
	}
	return nil
}

func (r *deadLetterRow) noteIf(applies bool, note string) {
	if applies && !slices.Contains(r.notes, note) {
		r.notes = append(r.notes, note)
	}
}

// canCompare reports whether all values were read, and at least one exists. Otherwise equal cells could hide
// different amounts.
func canCompare(values []ops.FieldValue) bool {
	return slices.ContainsFunc(values, func(v ops.FieldValue) bool { return v.Text != "" }) &&
		!slices.ContainsFunc(values, func(v ops.FieldValue) bool { return v.Err != nil })
}
