package cli

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestALongPhaseShowsItsStatus(t *testing.T) {
	const status = "replay: checking the keys, 7 left"
	for name, c := range map[string]struct {
		terminal, inLines bool
		took              time.Duration
		want              string
	}{
		"a log gets a line every five seconds": {false, true, 11 * time.Second, status + " (5s)\n" + status + " (10s)\n"},
		"a log gets no line of a short phase":  {false, true, 4 * time.Second, ""},
		"a log gets only the lines it wants":   {false, false, time.Minute, ""},
		"a terminal is cleared afterwards":     {true, false, time.Second, eraseLine + status + " (1s)" + eraseLine},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var out strings.Builder
				p := &Progress{out: &out, terminal: c.terminal}
				p.SetStatus("%s", status)
				stop := p.Watch(c.inLines)
				time.Sleep(c.took + time.Millisecond)
				stop()
				if out.String() != c.want {
					t.Errorf("got %q, want %q", &out, c.want)
				}
			})
		})
	}
}
