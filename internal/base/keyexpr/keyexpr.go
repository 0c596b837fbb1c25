// Package keyexpr splits key expressions, such as json:order.no or {json:shop}/{json:id || json:no}. Package key says
// which of them are valid. Ask [Fields] or [Reads] what an expression reads, and never search its text.
package keyexpr

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// Custom stands for a Go function in a configuration file, in the saved settings and in logs.
const Custom = "custom"

// Or joins the alternatives of a placeholder.
const Or = " || "

// Quoted matches a string in a JSON path.
const Quoted = `"(?:\\.|[^"\\])*"`

// operator matches || and the parts of a path that can contain it as text.
var operator = regexp.MustCompile(`\\.|` + Quoted + `|\|\|`)

// Alternatives splits a placeholder at each ||, and trims the spaces around the parts if there are several.
func Alternatives(placeholder string) (all []string) {
	start := 0
	for _, at := range operator.FindAllStringIndex(placeholder, -1) {
		if placeholder[at[0]:at[1]] == "||" {
			all = append(all, strings.TrimSpace(placeholder[start:at[0]]))
			start = at[1]
		}
	}
	if all == nil {
		return []string{placeholder}
	}
	return append(all, strings.TrimSpace(placeholder[start:]))
}

// Template is a split expression. A key alternates constant texts and values: Texts[0], the value of Placeholders[0],
// Texts[1] and so on, ending with a text.
type Template struct{ Texts, Placeholders []string }

// Split splits an expression. One that is no template has a single placeholder, and no constant text.
func Split(expression string) (Template, error) {
	if !IsTemplate(expression) {
		return Template{[]string{"", ""}, []string{expression}}, nil
	}
	return SplitTemplate(expression)
}

var knownPlaceholder = regexp.MustCompile(`\{(json:|property:|(keys|body|message_id)\})`)

// IsTemplate reports whether an expression has its placeholders in braces.
func IsTemplate(expression string) bool {
	if IsNamed(expression) { // A path can have braces, and a template can start with a label, as in json:no={json:no}.
		return knownPlaceholder.MatchString(expression)
	}
	return strings.ContainsAny(expression, "{}｛｝")
}

// IsNamed reports whether a field is a JSON path or a property.
func IsNamed(field string) bool {
	return strings.HasPrefix(field, "json:") || strings.HasPrefix(field, "property:")
}

// SplitTemplate is like [Split], but takes any text for a template.
func SplitTemplate(template string) (t Template, _ error) {
	var text strings.Builder
	for rest := template; rest != ""; {
		switch {
		case strings.HasPrefix(rest, "{{"), strings.HasPrefix(rest, "}}"):
			text.WriteByte(rest[0])
			rest = rest[2:]
		case rest[0] == '}':
			return Template{}, errors.New("unmatched }; write }} for a literal brace")
		case rest[0] != '{':
			text.WriteByte(rest[0])
			rest = rest[1:]
		default:
			name, after, closed := strings.Cut(rest[1:], "}")
			if !closed || strings.Contains(name, "{") {
				return Template{}, errors.New("unmatched {; write {{ for a literal brace")
			}
			t.Texts = append(t.Texts, text.String())
			t.Placeholders = append(t.Placeholders, name)
			text.Reset()
			rest = after
		}
	}
	t.Texts = append(t.Texts, text.String())
	return t, nil
}

var literalBraces = strings.NewReplacer("{", "{{", "}", "}}")

// String returns the template in braces.
func (t Template) String() string {
	var text strings.Builder
	for i, placeholder := range t.Placeholders {
		text.WriteString(literalBraces.Replace(t.Texts[i]) + "{" + placeholder + "}")
	}
	return text.String() + literalBraces.Replace(t.Texts[len(t.Placeholders)])
}

// Bare returns the placeholder of a template that consists of nothing else, and any other expression unchanged.
func Bare(expression string) string {
	if t, err := Split(expression); err == nil && slices.Equal(t.Texts, []string{"", ""}) {
		return t.Placeholders[0]
	}
	return expression
}

// Fields returns what an expression reads, such as json:order.no and message_id, including all alternatives. It returns
// nil if the expression cannot be split.
func Fields(expression string) (all []string) {
	t, _ := Split(expression) // It has no placeholders after an error.
	for _, placeholder := range t.Placeholders {
		all = append(all, Alternatives(placeholder)...)
	}
	return all
}

// Reads reports whether a field is among the [Fields] of an expression.
func Reads(expression, field string) bool { return slices.Contains(Fields(expression), field) }

// Varies reports whether a field can differ between the messages of one topic and tag.
func Varies(field string) bool { return field != "topic" && field != "tag" }

// OnlyReads reports whether a field is the only one of an expression that [Varies].
func OnlyReads(expression, field string) bool {
	varying := slices.DeleteFunc(Fields(expression), func(f string) bool { return !Varies(f) })
	return slices.Equal(slices.Compact(varying), []string{field})
}
