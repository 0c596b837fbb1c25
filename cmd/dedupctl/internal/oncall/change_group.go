package oncall

import (
	"fmt"
	"io"
	"regexp"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// Limits of the output of a change of many entries.
const (
	maxGroups        = 10
	examplesPerGroup = 3
)

// resultGroups summarizes the results of a bulk change by their remarks, such as the reason for a rejection.
type resultGroups struct {
	groups []*resultGroup
	others int // results that did not fit in the maxGroups groups
}

// resultGroup holds the results whose remarks differ only in IDs and times.
type resultGroup struct {
	pattern  string // the remark without IDs and times
	count    int
	varies   bool // the remarks are not all equal
	examples []resultExample
}

type resultExample struct{ name, remark string }

// idOrTime matches the words of a remark that can differ from one entry to the next.
var idOrTime = regexp.MustCompile(`\S*\d\S*`)

func (all *resultGroups) add(e ops.Entry, remark string) {
	pattern := idOrTime.ReplaceAllString(remark, "")
	i := slices.IndexFunc(all.groups, func(g *resultGroup) bool { return g.pattern == pattern })
	switch {
	case i >= 0:
	case len(all.groups) == maxGroups:
		all.others++
		return
	default:
		i = len(all.groups)
		all.groups = append(all.groups, &resultGroup{pattern: pattern})
	}
	g := all.groups[i]
	g.count++
	if len(g.examples) < examplesPerGroup {
		g.examples = append(g.examples, resultExample{nameOf(e), remark})
	}
	g.varies = g.varies || remark != g.examples[0].remark
}

// print prints each group with a few examples, the largest group first.
func (all *resultGroups) print(w io.Writer) {
	slices.SortStableFunc(all.groups, func(a, b *resultGroup) int { return b.count - a.count })
	for _, g := range all.groups {
		g.print(w)
	}
	if all.others > 0 {
		fmt.Fprintf(w, "%d with other results\n", all.others)
	}
}

func (g *resultGroup) print(w io.Writer) {
	if g.varies {
		fmt.Fprintf(w, "%d like these:\n", g.count)
	} else {
		fmt.Fprintf(w, "%d × %s\n", g.count, g.examples[0].remark)
	}
	for _, e := range g.examples {
		if g.varies {
			fmt.Fprintf(w, "  %s  %s\n", e.name, e.remark)
		} else {
			fmt.Fprintf(w, "  %s\n", e.name)
		}
	}
	if more := g.count - len(g.examples); more > 0 {
		fmt.Fprintf(w, "  and %d more\n", more)
	}
}
