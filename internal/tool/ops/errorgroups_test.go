package ops_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestEachGroupOfDeadLettersIsSelectedByItsError(t *testing.T) {
	t.Parallel()
	long := strings.Repeat(" and so on", 20)
	for name, c := range map[string]struct {
		errors []string // CLASS|TEXT, each for 500 orders; $n is the order's number, and $w a word of its own
		want   []string // the selector of each group
	}{
		"order numbers and addresses are left out": {
			[]string{"error|order $n of u$w@example.com: card ****$n declined", "error|order $n: 10.0.0.$n:80 says 503"},
			[]string{"error: order # of #: card ##### declined", "error: order #: #:80 says 503"},
		},
		"codes stay": {
			[]string{"error|订单A$n：银行返回401", "error|订单A$n：银行返回503", "error|code=51", "error|code=1"},
			[]string{"error: code=1", "error: code=51", "error: 订单#：银行返回401", "error: 订单#：银行返回503"},
		},
		"codes stay in any language": {
			[]string{"error|$n 错误码 1001", "error|$n 错误码 5003", "error|bank returned E1001", "error|bank returned E5003"},
			[]string{"error: # 错误码 1001", "error: # 错误码 5003", "error: bank returned E1001", "error: bank returned E5003"},
		},
		"a code stays where another text has an order number": {
			[]string{"error|A$n is sold out", "error|E1001"},
			[]string{"error: # is sold out", "error: E1001"},
		},
		"no selector takes another group": {
			[]string{"error|code *", "error|code 51"},
			[]string{"error: code 51", ""},
		},
		"one text is a prefix of another, or is missing": {
			[]string{"error|declined", "error|declined: stolen", "error|", "error|timeout", "timeout|slow"},
			[]string{"error:", "error: declined", "error: declined: stolen", "error: timeout", "timeout"},
		},
		"a class is divided only if its texts differ": {
			[]string{"bank|declined", "bank|503", "stock|A$n is sold out", "*|"},
			[]string{"#:", "bank: 503", "bank: declined", "stock"},
		},
		"rare texts share a group": {
			[]string{"error|$w was declined", "error|503", "stock|no $w"},
			[]string{"error: 503", "", ""},
		},
		"cut texts stay together": {
			[]string{"error|A$n" + long},
			[]string{"error: #" + long[:196] + "*"},
		},
	} {
		var deadLetters ops.DeadLetters
		for n := range 500 {
			id := fmt.Sprint(2 * n) // Some are HTTP codes, too.
			word := strings.Map(func(r rune) rune { return r - '0' + 'a' }, id)
			for _, e := range c.errors {
				class, text, _ := strings.Cut(strings.NewReplacer("$n", id, "$w", word).Replace(e), "|")
				k := store.Key{ID: id}
				deadLetters.Open = append(deadLetters.Open, ops.Entry{Key: k, Error: class, ErrorText: errortext.Of(text)})
			}
		}
		var got []string
		for _, g := range deadLetters.Groups() {
			got = append(got, g.Error)
			selected := slices.DeleteFunc(slices.Clone(deadLetters.Open), func(e ops.Entry) bool { return !e.HasError(g.Error) })
			if g.Count != 500 || (g.Error != "" && !slices.Equal(selected, g.Oldest)) {
				t.Errorf("%s: %q has %d entries and selects %d, want the same 500", name, g.Error, g.Count, len(selected))
			}
		}
		if copied := deadLetters.Groups(); !reflect.DeepEqual(deadLetters.GroupInPlace(), copied) {
			t.Errorf("%s: got other groups in place", name)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAFewDeadLettersAreNotGroupedByAGuess(t *testing.T) {
	t.Parallel()
	for texts, want := range map[string][]string{
		"declined: 51|declined: 91":           {"error: declined: 51", "error: declined: 91"},
		"code=100001|code=900503|code=100001": {"error: code=100001", "error: code=900503"},
		"A0 is late|A1 is late":               {"error: # is late"},
		"no #|no A1|no #":                     {"error: no #"},
		"said #|said 402|said 503":            {"error: said 402", "error: said 503", ""},
		"a|b|c|d|e|f|g":                       {""},
	} {
		var deadLetters ops.DeadLetters
		for i, text := range strings.Split(texts, "|") {
			k := store.Key{ID: fmt.Sprint("A", i)}
			deadLetters.Open = append(deadLetters.Open, ops.Entry{Key: k, Error: "error", ErrorText: text})
		}
		var got []string
		for _, g := range deadLetters.Groups() {
			got = append(got, g.Error)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", texts, got, want)
		}
	}
}

func TestWildcardMatchesTextButNotPartOfANumber(t *testing.T) {
	t.Parallel()
	e := ops.Entry{Error: "error", ErrorText: "order 15030: card declined"}
	for s, want := range map[string]bool{
		"error": true, "*declined*": true, "error:*card*declined": true,
		"*15030*": true, "error: order #: card declined": true, "*decl*": true, "error: # #: card declined": false,
		"*1503*": false, "declined": false, "*503*": false, "*declined*card*": false, "*declined*declined": false,
	} {
		if got := e.HasError(s); got != want {
			t.Errorf("%q: got %v, want %v", s, got, want)
		}
	}
}
