package console

import (
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/masking"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// errorFilter specifies which errors a page lists. A change never selects by it, but by ops.Selection.Error, which
// matches only whole errors and whole values.
type errorFilter struct {
	text  string
	exact bool // text is the selector of a group, and was not typed
}

func (v *view) errorFilter() errorFilter {
	return errorFilter{text: v.Form.Get("error"), exact: v.Form.Get("exact") == "1"}
}

// selectors returns the values of ops.Selection.Error whose entries are all listed.
func (f errorFilter) selectors() []string {
	if f.exact || strings.Contains(f.text, "*") {
		return []string{untranslatedClass(f.text)}
	}
	return []string{untranslatedClass(f.text), "*" + strings.TrimSpace(f.text) + "*"}
}

// matches reports whether an entry is listed. Typed text also matches any part of the error as a page shows it.
func (f errorFilter) matches(e ops.Entry) bool {
	if f.text == "" || slices.ContainsFunc(f.selectors(), e.HasError) {
		return true
	}
	if f.exact || e.Error == "" {
		return false
	}
	shown := e.Error + ": " + e.ErrorText + "\n" + chinese.class(e.Error) + "：" + e.ErrorText
	return strings.Contains(strings.ToLower(shown), strings.ToLower(strings.TrimSpace(f.text)))
}

// SelectorOfListed returns the value of ops.Selection.Error that selects exactly the listed dead letters, or "". There
// is none if the filter matches a part of a value, so that a search for 503 cannot dismiss the order 15030 unseen.
func (v *view) SelectorOfListed() string {
	for _, s := range v.errorFilter().selectors() {
		if !slices.ContainsFunc(v.DeadLetters.Open, func(e ops.Entry) bool { return !e.HasError(s) }) {
			return s
		}
	}
	return ""
}

// FilterHasValue reports whether the error in the form has a value that saved errors lack.
func (v *view) FilterHasValue() bool { return masking.HasValue(v.Form.Get("error")) }
