package oncall

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyWellFormedUnaccountedLinesAreReplayed(t *testing.T) {
	t.Parallel()
	const line = `{"status":"unaccounted","topic":"t","queue":"0","offset":7,"message_id":"m","key":"g:t::A"}` + "\n"
	const rejected = -1
	for _, c := range []struct {
		old, with string
		want      int
	}{
		{"", "", 1},
		{"7", "8", 2},
		{`"g:t::A"`, `"g:t::B","offset":8,"status":"cannot tell"`, 1},
		{line, "\r\n" + `{"done":4}` + "\n", 1},
		{line, "]" + line + "[", rejected},
		{line, "[]", 1},
		{`7,`, "\r\n  8,\r\n  ", 2},
		{line, "[\n" + strings.Replace(line, "7", "8", 1) + "," + strings.Replace(line, "7", "9", 1) + "]", 3},
		{line, "[" + line + ",", rejected},
		{line, strings.Replace(strings.TrimSpace(line), "7", "8", 1), 2},
		{line, "[1]", rejected},
		{"}", "", rejected},
		{`"offset":7,`, "", rejected},
		{"7", "9223372036854775807", rejected},
		{`"0"`, `"\u001b[2J"`, rejected},
		{`"m"`, `"` + strings.Repeat("m", 5000) + `"`, rejected},
	} {
		entries, _, err := readAudited(strings.NewReader(strings.Replace(line, c.old, c.with, 1)+line), false)
		if (err != nil) != (c.want == rejected) || len(entries) != max(c.want, 0) {
			t.Errorf("%q as %.30q: got %d messages and %v, want %d", c.old, c.with, len(entries), err, c.want)
		}
	}
}

func TestAWrongAuditEntryIsReportedWithItsNumber(t *testing.T) {
	t.Parallel()
	const before = "[\n  {\n    \"done\": 4\n  },\n  {}\n]\n"
	for wrong, want := range map[string]string{
		`{"offset": x}`: "is not JSON", `{"offset": "7"}`: "is not an audit entry", "{": "could not be read",
		"{\n\"status\": \"unaccounted\", \"message_id\": \"m\"}": "is missing", "{\x00}\x00": "is not JSON in UTF-8, or in UTF-16",
		strings.Repeat(" ", 2*maxValueBytes+1): "is larger than 16 MiB",
	} {
		_, _, err := readAudited(strings.NewReader(before+wrong), false)
		if !strings.Contains(fmt.Sprint(err), "entry 3 "+want) {
			t.Errorf("%.20q: got %v, want that entry 3 %s", wrong, err, want)
		}
	}
}
