//go:build unix

package dedupctl

import (
	"net/http"
	"testing"
)

func TestTheClaimThatMakesADeadLetterIsNotShownAsAnAttempt(t *testing.T) {
	t.Parallel()
	s := newFixture(t, "max_consume_time: 1m", "max_consume_time: 1m, max_attempts: 1")
	s.consume(t, `echo $DEDUP_KEY >>ran; test $DEDUP_KEY = permanent && exit 65; exit 1`)
	v := visitor{t, "http://" + call(t, nil, "serve", "-c", s.file, "--listen", "127.0.0.1:0").address(t)}
	s.produce(t, "exhausted")
	s.produce(t, "permanent")
	shows(t, v.overview, `Open dead letters: 2\.`)
	for _, id := range []string{"exhausted", "permanent"} {
		shows(t, func() string { return v.text(http.Get(v.site + "find?q=" + id)) }, `<dt>attempts<dd>at most 1\n`)
		s.awaitOutput(t, "get "+id, `attempts: +at most 1\n`)
	}
	if got := sortedLines(s.read("ran")); len(got) != 2 {
		t.Errorf("got the runs %q, want one for each order", got)
	}
}
