package rmqtest

import (
	"slices"
	"strings"
)

// tagFilter lists the tags that a consumer has subscribed to. A nil filter accepts all messages.
type tagFilter []string

// newTagFilter reads an expression like "paid || shipped".
func newTagFilter(expression string) tagFilter {
	if expression == "" || expression == "*" {
		return nil
	}
	var tags tagFilter
	for tag := range strings.SplitSeq(expression, "||") {
		tag = strings.TrimSpace(tag)
		if tag != "" {
			tags = append(tags, tag)
		}
	}
	return tags
}

func (f tagFilter) has(tag string) bool { return f == nil || slices.Contains(f, tag) }
