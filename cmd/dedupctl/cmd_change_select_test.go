package main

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
		{line, "\f\u00a0\n", 1},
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
		entries, _, err := readAudited([]byte(strings.Replace(line, c.old, c.with, 1)+line), false)
		if (err != nil) != (c.want == rejected) || len(entries) != max(c.want, 0) {
			t.Errorf("%q as %.30q: got %d messages and %v, want %d", c.old, c.with, len(entries), err, c.want)
		}
	}
}

func TestAWrongAuditEntryIsReportedWithItsLine(t *testing.T) {
	t.Parallel()
	const before = "[\n  {\n    \"done\": 4\n  },\n"
	for _, wrong := range []string{`{"offset": x}`, `{"offset": "7"}`, "{\n\"message_id\": \"m\"}", "{"} {
		if _, _, err := readAudited([]byte(before+wrong+"\n]"), false); !strings.Contains(fmt.Sprint(err), "line 5 ") {
			t.Errorf("%q: got %v, want an error for line 5", wrong, err)
		}
	}
}
