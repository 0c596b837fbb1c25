// Package diag builds the findings that "dedupctl doctor" prints and that the listeners' health checks log.
// Users know the type [Finding] as admin.Finding.
package diag

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The levels of a [Finding].
const (
	Fine    = "ok"
	Warning = "warning" // costs speed, or loses records if something else fails too
	Problem = "problem" // somebody must act
)

// Finding is the result of one check. A finding that is Fine has no Why and no Fix.
type Finding struct {
	Level string `json:"level"`
	Check string `json:"check"` // such as "latency"
	What  string `json:"what"`
	Why   string `json:"why,omitempty"` // why it matters
	Fix   string `json:"fix,omitempty"` // the command or setting that helps
}

// Found returns a finding that is Fine. Call [Finding.If] to raise its level.
func Found(check, format string, args ...any) Finding {
	return Finding{Level: Fine, Check: check, What: fmt.Sprintf(format, args...)}
}

// If returns the finding with this level, reason and fix if bad is true, and unchanged otherwise.
func (f Finding) If(bad bool, level, why, fix string) Finding {
	if bad {
		f.Level = level
		f.Why = why
		f.Fix = fix
	}
	return f
}

// Unchecked returns the warning that a check could not be made because of err.
func Unchecked(check string, err error) Finding {
	return Finding{Warning, check, "not checked: " + err.Error(), "a problem here would go unnoticed",
		"try again in a minute, with the addresses and accounts that consumers use"}
}

// Subscriptions compares the topics that the members of a consumer group subscribe to. If they differ, the
// finding has the given level and reason.
func Subscriptions(byMember map[string][]string, level, why string) Finding {
	var kinds []string
	seen := map[string]bool{}
	for _, member := range slices.Sorted(maps.Keys(byMember)) {
		if topics := fmt.Sprint(slices.Sorted(slices.Values(byMember[member]))); !seen[topics] {
			seen[topics] = true
			kinds = append(kinds, member+" has "+topics)
		}
	}
	if len(kinds) < 2 {
		return Found("subscriptions", "all members have the same")
	}
	return Finding{level, "subscriptions", strings.Join(kinds, ", but "), why,
		"give all members the same topics, or move some to a group of their own"}
}
