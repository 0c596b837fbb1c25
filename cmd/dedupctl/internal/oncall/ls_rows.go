package oncall

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/localtime"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// rowWriter prints the rows of ls as a table, JSON or CSV.
type rowWriter struct {
	out    io.Writer // does not escape
	format string
	paths  []string // of the fields
}

// tableRow has fixed widths, because a row is printed before the later ones are known.
const tableRow = "%-40v  %-10v  %-29v  %-24v  %v\n"

var csvColumns = []string{
	"business_key", "topic", "tag", "status", "since", "message_id", "conflict", "error", "error_text", "note", "key",
}

func (w rowWriter) header() error {
	switch w.format {
	case "table":
		_, err := fmt.Fprintf(w.out, tableRow, "KEY", "STATUS", "SINCE", "OWNER", "LAST ERROR")
		return err
	case "csv": // Without the byte order mark, Excel does not read the file as UTF-8.
		_, err := io.WriteString(w.out, "\uFEFF")
		return cmp.Or(err, w.writeCSV(slices.Concat(csvColumns, w.paths)))
	}
	return nil
}

func (w rowWriter) row(e ops.Entry, values []ops.FieldValue) error {
	switch w.format {
	case "json":
		return w.jsonRow(e, values)
	case "csv":
		return w.csvRow(e, values, messageNote(e))
	}
	last := cmp.Or(e.Error, "-")
	if e.Message != nil {
		last += "  (message " + e.Message.ID + ")"
	}
	if e.IsConflict() {
		last += "  (may have run)"
	}
	for i, v := range values {
		last += "  " + printable.Line(w.paths[i]+"="+fieldText(v))
	}
	if e.ErrorText != "" {
		last += "  " + e.ErrorText
	}
	_, err := fmt.Fprintf(cli.Escaped(w.out), tableRow, e.Key, e.Status, localtime.Format(e.Since), owner(e), last)
	return err
}

// jsonRow prints the entry with more members. A field is a string, because many readers round long numbers.
func (w rowWriter) jsonRow(e ops.Entry, values []ops.FieldValue) error {
	more := struct {
		BusinessKey string             `json:"business_key"`
		Topic       string             `json:"topic"`
		Tag         string             `json:"tag"`
		Conflict    *bool              `json:"conflict,omitempty"`
		Fields      map[string]*string `json:"fields,omitempty"`
		FieldErrors map[string]string  `json:"field_errors,omitempty"`
	}{e.Key.ID, e.Key.Topic, e.Tag(), nil, map[string]*string{}, map[string]string{}}
	if e.Message != nil {
		more.Conflict = new(e.IsConflict())
	}
	for i, v := range values {
		more.Fields[w.paths[i]] = nil
		if v.Err != nil {
			more.FieldErrors[w.paths[i]] = whyUnread(v.Err)
		} else if v.Text != "" {
			more.Fields[w.paths[i]] = &v.Text
		}
	}
	first, errFirst := json.Marshal(e)
	second, errSecond := json.Marshal(more)
	if err := cmp.Or(errFirst, errSecond); err != nil {
		return err
	}
	return cli.WriteJSON(w.out, json.RawMessage(slices.Concat(first[:len(first)-1], []byte(","), second[1:])))
}

func (w rowWriter) csvRow(e ops.Entry, values []ops.FieldValue, note string) error {
	var messageID, conflict string
	if m := e.Message; m != nil {
		messageID = m.ID
		conflict = "no"
		if e.IsConflict() {
			conflict = "yes"
		}
	}
	cells := []string{
		keyCell(e.Key.ID), e.Key.Topic, e.Tag(), string(e.Status), csvTime(e.Since), messageID, conflict, e.Error,
		e.ErrorText, note, e.Key.String(),
	}
	for _, v := range values {
		cells = append(cells, fieldText(v))
	}
	return w.writeCSV(cells)
}

func (w rowWriter) writeCSV(cells []string) error {
	for i, text := range cells {
		cells[i] = spreadsheetCell(text)
	}
	out := csv.NewWriter(w.out)
	out.UseCRLF = true
	return out.WriteAll([][]string{cells})
}

// csvTime formats t with its own offset, or returns "" for the zero time. With today's offset, a time before a change
// to daylight saving time could show another date.
func csvTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format("2006-01-02 15:04:05 UTC-07:00")
}

func messageNote(e ops.Entry) string {
	if e.Message == nil || e.Message.Note == nil {
		return ""
	}
	return e.Message.Note.Error()
}

// fieldText returns a value, or the reason for its gap.
func fieldText(v ops.FieldValue) string {
	switch {
	case errors.Is(v.Err, errNoBody):
		return "(body not found)"
	case v.Err != nil:
		return "(unreadable)"
	}
	return v.Text
}

const formulaSign = `[=+\-@＝＋－＠]`

var (
	number       = regexp.MustCompile(`^-?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?$`)
	leadingZero  = regexp.MustCompile(`^-?0\d`)
	longInteger  = regexp.MustCompile(`^-?\d{16,}\.?$`) // Excel keeps 15 digits. It may round a fraction.
	hexadecimal  = regexp.MustCompile(`^\d+[eE]\d+$`)   // Programs write an exponent with a sign or after a point.
	formulaStart = regexp.MustCompile(`^` + formulaSign)
	// In many countries, Excel starts a new cell after each semicolon.
	innerFormula = regexp.MustCompile(`;([\s"]*` + formulaSign + `)`)
	// Excel shows 12 digits as 2.02701E+11, and takes joined digits for a date, a time or a fraction.
	numericKey = regexp.MustCompile(`^-?(?:\d{12,}|\d+(?:[-/:.]\d+)+)$`)
)

// keyCell puts an apostrophe before a business key that a spreadsheet would show differently.
func keyCell(id string) string {
	if numericKey.MatchString(strings.TrimSpace(id)) {
		return "'" + id
	}
	return id
}

// spreadsheetCell escapes invisible characters, and puts an apostrophe before a formula, and before an ID whose
// digits a spreadsheet would lose. A text such as 3/4 can still become a date.
func spreadsheetCell(text string) string {
	text = innerFormula.ReplaceAllString(printable.Line(text), ";'$1")
	trimmed := strings.TrimSpace(text)
	isUnsafe := formulaStart.MatchString(trimmed)
	if number.MatchString(trimmed) {
		isUnsafe = leadingZero.MatchString(trimmed) || longInteger.MatchString(trimmed) || hexadecimal.MatchString(trimmed)
	}
	if isUnsafe {
		return "'" + text
	}
	return text
}
