package storetest

import (
	"maps"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var noteCases = []Case{{
	Name:  "a note is read from its own board and replaces the one with its name",
	Why:   "counts would be missing or added twice, or a key would show the error of another",
	needs: noter,
	run: func(x *trial) {
		a, b, odd := x.app+"a", x.app+"A", x.app+"a\x00\xff'{}"+strings.Repeat("x", 2000)
		longest := strings.Repeat("\x00|\n\xff'", limits.MaxMetadata/5)
		x.post(a, "one", "old", long)
		x.post(a, "two", "", long)
		x.post(b, "one", "other", long)
		x.post(odd, "one", longest, long)
		x.post(a, "one", "new", long)
		x.reads(map[string]string{a + "one": "new", a + "two": "", odd + "one": longest}, a, odd, x.app+"empty")
		x.reads(nil)
	},
}, {
	Name:  "a note tells its age and expires by itself",
	Why:   "a consumer that has died would look alive, and notes would fill the store",
	needs: noter,
	run: func(x *trial) {
		began := time.Now()
		x.post(x.app, "long", "stays", long)
		x.post(x.app, "short", "goes", x.h.Unit)
		x.wait(2 * x.h.Unit)
		for _, n := range x.reads(map[string]string{x.app + "long": "stays"}, x.app) {
			if least, most := 2*x.h.Unit-x.slack(), time.Since(began)+x.slack(); n.Age < least || n.Age > most {
				x.failf("notes: got Age %v, want %v to %v", n.Age, least, most)
			}
		}
	},
}}

func (x *trial) post(board, name, text string, keep time.Duration) {
	if x.err == nil {
		x.failed("post", x.store.(store.Monitor).PutMetadata(x.ctx, []store.Metadata{{Group: board, Name: name, Text: text, Retention: keep}}))
	}
}

// reads wants these texts on the boards, by board and name.
func (x *trial) reads(want map[string]string, boards ...string) []store.Metadata {
	notes, err := x.store.(store.Monitor).GetMetadata(x.ctx, boards)
	got := map[string]string{}
	for _, n := range notes {
		got[n.Group+n.Name] += n.Text
	}
	if !x.failed("notes", err) && !maps.Equal(got, want) {
		x.failf("notes: got %.60q, want %.60q", got, want)
	}
	return notes
}
