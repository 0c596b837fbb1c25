package grpclistener

import (
	"cmp"
	"testing"
)

func TestOnlyAHandleOfLocalModeIsRepaired(t *testing.T) {
	for name, c := range map[string]struct {
		handle string
		want   string // empty if it must not change
	}{
		"local mode":            {"4 1700 30000 3 0 b-a 2 7 0 912", "7 1700 30000 3 0 b-a 2 7 912"},
		"a retry":               {"4 1700 30000 0 1 b-a 0 7 0 912", "7 1700 30000 0 1 b-a 0 7 912"},
		"enableRetryTopicV2":    {"4 1700 30000 0 2 b-a 0 7 0 912", "7 1700 30000 0 2 b-a 0 7 912"},
		"the very first":        {"0 1700 30000 0 0 b-a 0 0 0 0", "0 1700 30000 0 0 b-a 0 0 0"},
		"an odd broker name":    {"4 1700 30000 0 0 主$1 0 7 0 912", "7 1700 30000 0 0 主$1 0 7 912"},
		"nine fields":           {handle: "4 1700 30000 3 0 b-a 2 7 912"},
		"nine fields with a 0":  {handle: "4 1700 30000 3 0 b-a 2 7 0"},
		"another ninth field":   {handle: "4 1700 30000 3 0 b-a 2 7 912 5"},
		"a word as tenth field": {handle: "4 1700 30000 3 0 b-a 2 7 0 lite"},
		"eleven fields":         {handle: "4 1700 30000 3 0 b-a 2 7 0 912 5"},
		"a prefix":              {handle: "v2 4 1700 30000 3 0 b-a 2 7 0 912"},
		"an opaque token":       {handle: "NCAxNzAwIDMwMDAw"},
		"nothing":               {},
	} {
		if got, want := repairHandle(c.handle), cmp.Or(c.want, c.handle); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
