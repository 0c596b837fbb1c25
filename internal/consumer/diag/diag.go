// Package diag builds the findings that "dedupctl doctor" prints and that the listeners' health checks log.
package diag

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// The levels of a [dedup.Finding].
const (
	Fine    = "ok"
	Warning = "warning" // costs speed, or loses records if something else fails too
	Problem = "problem" // somebody must act
	Unknown = "unknown" // the check could not be made
)

// Passed returns a finding with the level [Fine].
func Passed(check, format string, args ...any) dedup.Finding {
	return dedup.Finding{Level: Fine, Check: check, What: fmt.Sprintf(format, args...)}
}

// Observation is what a check has seen. [Observation.If] turns it into a finding.
type Observation struct{ check, what string }

// Found returns the observation of a check.
func Found(check, format string, args ...any) Observation {
	return Observation{check, fmt.Sprintf(format, args...)}
}

// If returns a finding with this level, reason and fix if bad is true, and otherwise one with the level [Fine].
func (o Observation) If(bad bool, level, why, fix string) dedup.Finding {
	if !bad {
		return Passed(o.check, "%s", o.what)
	}
	return dedup.Finding{Level: level, Check: o.check, What: o.what, Why: why, Fix: fix}
}

// Unchecked returns the finding that a check could not be made because of err.
func Unchecked(check string, err error) dedup.Finding {
	return Found(check, "not checked: %v", err).If(true, Unknown, "a problem here would go unnoticed",
		"try again in a minute, with the addresses and accounts that consumers use")
}

// Subscriptions compares the topics that the members of a consumer group subscribe to. If they differ, the
// finding has the given level and reason.
func Subscriptions(byMember map[string][]string, level, why string) dedup.Finding {
	var kinds []string
	seen := map[string]bool{}
	for _, member := range slices.Sorted(maps.Keys(byMember)) {
		if topics := fmt.Sprint(slices.Sorted(slices.Values(byMember[member]))); !seen[topics] {
			seen[topics] = true
			kinds = append(kinds, member+" has "+topics)
		}
	}
	switch len(kinds) {
	case 0:
		return Passed("subscriptions", "there are no members to compare")
	case 1:
		return Passed("subscriptions", "all members have the same")
	}
	return Found("subscriptions", "%s", strings.Join(kinds, ", but ")).If(true, level, why,
		"give all members the same topics, or move some to a group of their own")
}
