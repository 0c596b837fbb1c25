package ops

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
)

const (
	maxGroupsOfClass = 6                     // groups per error class
	wildcard         = "*"                   // stands for any text in Selection.Error
	placeholder      = errortext.Placeholder // stands for a value that differs from message to message
)

// vagueClass matches the classes that do not say what went wrong, including Go type names.
var vagueClass = regexp.MustCompile(`^(error|panic|\w+\.\w+)$`)

// HasError reports whether the entry's last error matches s, which has the same syntax as [Selection].Error.
func (e *Entry) HasError(s string) bool {
	if s == "" || s == e.Error {
		return true
	}
	return e.Error != "" && matchesPattern(s, strings.TrimSpace(e.Error+": "+e.ErrorText), e.Key.ID)
}

// matchesPattern reports whether a pattern describes the whole text. A placeholder matches one value or the business
// key. No part of the pattern matches only a part of a value, so *503* does not find the order 15030.
func matchesPattern(pattern, text, businessKey string) bool {
	var afterWildcard, uncovered string // the pattern after the latest wildcard, and the text after its match
	for text != "" {
		value := valueLength(text, businessKey)
		unit := text[:unitLength(text)]
		switch {
		case strings.HasPrefix(pattern, wildcard):
			pattern = pattern[1:]
			afterWildcard = pattern
			uncovered = text
		case strings.HasPrefix(pattern, placeholder) && value > 0:
			pattern = pattern[1:]
			text = text[value:]
		case strings.HasPrefix(pattern, unit):
			pattern = pattern[len(unit):]
			text = text[len(unit):]
		case uncovered != "":
			uncovered = uncovered[unitLength(uncovered):]
			pattern = afterWildcard
			text = uncovered
		default:
			return false
		}
	}
	return strings.Trim(pattern, wildcard) == ""
}

// unitLength returns the length of the value at the start of text, or else 1.
func unitLength(text string) int { return max(valueLength(text, ""), 1) }

// valueLength returns the length of the value at the start of text, or 0. A value is a word with a digit, an email
// address, the business key, or a character that has a meaning in a pattern.
func valueLength(text, businessKey string) int {
	if strings.HasPrefix(text, wildcard) || strings.HasPrefix(text, placeholder) {
		return 1
	}
	word := text[:wordLength(text)]
	if word == businessKey || strings.ContainsAny(word, "0123456789@") {
		return len(word)
	}
	return 0
}

// wordLength returns the length of the ASCII word at the start of text, such as A-17, 9.99 or bob@example.com.
func wordLength(text string) (length int) {
	for i, c := range []byte(text) {
		isLetter := 'a' <= c|0x20 && c|0x20 <= 'z'
		isDigit := '0' <= c && c <= '9'
		switch {
		case isLetter || isDigit:
			length = i + 1
		case i == 0 || strings.IndexByte("_-.+@", c) < 0:
			return length
		}
	}
	return length
}

// groupByError divides entries by their errors, the largest group first. Each group keeps the order of its entries.
// Entries are large, so it does not copy them: it reorders the slice, and each group gets a part of it.
func groupByError(entries []Entry) (groups []Group) {
	byClass := map[string][]*Entry{}
	for i := range entries {
		e := &entries[i]
		byClass[e.Error] = append(byClass[e.Error], e)
	}
	positions := make(map[*Entry]int, len(entries))
	for _, class := range slices.Sorted(maps.Keys(byClass)) {
		for _, g := range divideClass(class, byClass[class]) {
			start := len(positions)
			for i, e := range g.members {
				positions[e] = start + i
			}
			g.Count = len(g.members)
			g.Oldest = slices.Clip(entries[start:len(positions)])
			groups = append(groups, g.Group)
		}
	}
	reorder(entries, positions)
	slices.SortStableFunc(groups, func(a, b Group) int { return b.Count - a.Count })
	return groups
}

// reorder moves each entry to the index that positions has for its address.
func reorder(entries []Entry, positions map[*Entry]int) {
	for i := range entries {
		for here := &entries[i]; positions[here] != i; {
			there := &entries[positions[here]]
			*here, *there = *there, *here
			positions[here], positions[there] = positions[there], positions[here]
		}
	}
}

// plannedGroup is a [Group] whose entries have not been moved together yet.
type plannedGroup struct {
	Group
	members []*Entry
}

// divideClass splits one class's entries by text. If too many differ, the rare ones share a group with no selector.
func divideClass(class string, entries []*Entry) []plannedGroup {
	selectors := selectorsOf(entries)
	counts := map[string]int{}
	for _, s := range selectors {
		counts[s]++
	}
	needsText := vagueClass.MatchString(class) && entries[0].ErrorText != ""
	if len(counts) == 1 && !needsText && !strings.Contains(class, wildcard) {
		return []plannedGroup{{Group{Error: class, Class: class}, entries}}
	}
	kept := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b))
	})
	if len(kept) > maxGroupsOfClass {
		kept = slices.DeleteFunc(kept[:maxGroupsOfClass-1], func(s string) bool { return counts[s] == 1 })
	}
	kept = slices.DeleteFunc(kept, func(s string) bool { return !isExact(s, entries, selectors) })
	groups := make([]plannedGroup, len(kept), len(kept)+1)
	for i, s := range kept {
		groups[i].Group = Group{Error: s, Class: class, Text: strings.TrimSpace(s[min(len(class)+1, len(s)):])}
	}
	if len(kept) < len(counts) {
		groups = append(groups, plannedGroup{Class: class})
	}
	for i, e := range entries {
		g := &groups[len(groups)-1]
		if at := slices.Index(kept, selectors[i]); at >= 0 {
			g = &groups[at]
		}
		g.members = append(g.members, e)
	}
	return groups
}

// isExact reports whether a selector matches the entries for which it was built, and no others.
func isExact(selector string, entries []*Entry, selectors []string) bool {
	for i := range entries {
		if entries[i].HasError(selector) != (selectors[i] == selector) {
			return false
		}
	}
	return true
}

// selectorsOf returns a value of Selection.Error for each entry.
//
// Long texts of the same error are cut at different words if their values differ in length. So the selector of a cut
// text ends in a wildcard, and is also used for all texts with the same prefix.
func selectorsOf(entries []*Entry) []string {
	selectors := summariesOf(entries)
	isCut := map[string]bool{}
	for i, s := range selectors {
		isCut[s] = isCut[s] || utf8.RuneCountInString(entries[i].ErrorText) >= errortext.MaxLength
	}
	widened := map[string]string{}
	var prefix string
	for _, s := range slices.Sorted(maps.Keys(isCut)) {
		switch {
		case prefix != "" && matchesPattern(prefix+wildcard, s, ""):
			widened[s] = prefix + wildcard
		case isCut[s]:
			prefix = s
			widened[s] = prefix + wildcard
		}
	}
	for i, s := range selectors {
		selectors[i] = cmp.Or(widened[s], s)
	}
	return selectors
}

// summariesOf returns the class and the text of each entry's error, with a placeholder for each value that only
// identifies the message.
func summariesOf(entries []*Entry) []string {
	values := make([][]textValue, len(entries))
	bySite := map[string]*variation{}
	for i, e := range entries {
		values[i] = valuesOf(e.ErrorText, e.Key.ID)
		for _, v := range values[i] {
			if bySite[v.site] == nil {
				bySite[v.site] = &variation{firstKeys: map[string]string{}}
			}
			bySite[v.site].add(e.ErrorText[v.start:v.end], e.Key.ID)
		}
	}
	summaries := make([]string, len(entries))
	for i, e := range entries {
		text := e.ErrorText
		for _, v := range slices.Backward(values[i]) {
			if bySite[v.site].identifiesMessage() {
				text = text[:v.start] + placeholder + text[v.end:]
			}
		}
		summaries[i] = strings.ReplaceAll(strings.TrimSpace(e.Error+": "+text), wildcard, placeholder)
	}
	return summaries
}

// textValue is a value in the text of an error; see valueLength.
type textValue struct {
	start, end int
	site       string // equal for values at the same position in similar texts
}

// valuesOf finds the values in a text. A value's site is the text from its start to 24 bytes after that value,
// with a placeholder for each value. The rest does not count, because long texts are cut at different words.
func valuesOf(text, businessKey string) (values []textValue) {
	const lookahead = 24
	var masked strings.Builder
	masked.Grow(len(text) + lookahead)
	var offsets []int // of the values in masked
	for at := 0; at < len(text); {
		length := valueLength(text[at:], businessKey)
		if length > 0 {
			values = append(values, textValue{start: at, end: at + length})
			offsets = append(offsets, masked.Len())
			masked.WriteString(placeholder)
		} else {
			length = max(wordLength(text[at:]), 1)
			masked.WriteString(text[at : at+length])
		}
		at += length
	}
	masked.WriteString(strings.Repeat("\n", lookahead)) // This keeps the sites near the end apart.
	for i, offset := range offsets {
		values[i].site = masked.String()[:offset+lookahead]
	}
	return values
}

// variation describes the values at one site in several texts.
type variation struct {
	firstKeys map[string]string // for each value, the business key with which it first appeared
	repeats   int               // how often a value recurred with a different business key, or with none
	hasOthers bool              // some value is not the business key of its message
}

func (v *variation) add(value, businessKey string) {
	if value == placeholder { // A masked value may or may not repeat.
		return
	}
	v.hasOthers = v.hasOthers || value != businessKey
	first, seen := v.firstKeys[value]
	switch {
	case !seen:
		v.firstKeys[value] = businessKey
	case first != businessKey || first == "":
		v.repeats++
	}
}

// identifiesMessage reports whether the values are business keys, or hardly ever repeat. If there are only a few, they
// may be the codes of different errors, which must not be dismissed together.
func (v *variation) identifiesMessage() bool {
	distinct := len(v.firstKeys)
	return !v.hasOthers || (distinct > maxGroupsOfClass && v.repeats <= distinct/10)
}
