package config

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Problem describes a single error or warning in a configuration.
type Problem struct {
	Source string // the file, or the environment variable that set the value
	Field  string // path of the key, such as topics[0].lease; "" for the file as a whole
	Value  string // as found; "" if there is none or it may be secret
	Text   string // what is wrong and what is allowed
}

// Error formats the problem as one line: source, field, value and text.
func (p Problem) Error() string {
	parts := slices.DeleteFunc([]string{p.Source, p.Field, p.Value, p.Text}, func(s string) bool { return s == "" })
	return strings.Join(parts, ": ")
}

// Problems is the error type returned by [Load], [FromViper], [Config.Validate] and [Config.Explain]. It lists every
// problem found. Use errors.As to extract a single [Problem].
type Problems []Problem

// Error returns one line per problem.
func (p Problems) Error() string {
	lines := make([]string, len(p))
	for i, one := range p {
		lines[i] = one.Error()
	}
	return strings.Join(lines, "\n")
}

// Unwrap returns the individual problems.
func (p Problems) Unwrap() []error {
	errs := make([]error, len(p))
	for i, one := range p {
		errs[i] = one
	}
	return errs
}

// report collects the problems and warnings of one validation. It keeps only the first problem of each key, because
// later ones usually follow from the first.
type report struct {
	source   func(field string) string
	problems Problems
	warnings Problems
	bad      map[string]bool // fields that have a problem
}

func newReport(source func(field string) string) *report {
	return &report{source: source, bad: map[string]bool{}}
}

func (r *report) wrong(field, value, format string, args ...any) {
	if r.bad[field] {
		return
	}
	r.bad[field] = true
	r.problems = append(r.problems, Problem{r.source(field), field, value, fmt.Sprintf(format, args...)})
}

func (r *report) warn(field, format string, args ...any) {
	w := Problem{Source: r.source(field), Field: field, Text: fmt.Sprintf(format, args...)}
	if !slices.Contains(r.warnings, w) {
		r.warnings = append(r.warnings, w)
	}
}

// valid reports whether none of the keys has a problem so far.
func (r *report) valid(fields ...string) bool {
	return !slices.ContainsFunc(fields, func(f string) bool { return r.bad[f] })
}

// err returns all problems sorted by key, or nil if there are none.
func (r *report) err() error {
	if len(r.problems) == 0 {
		return nil
	}
	slices.SortStableFunc(r.problems, func(a, b Problem) int { return cmp.Compare(a.Field, b.Field) })
	return r.problems
}

// short formats a duration without zero minutes and seconds: 10m, not 10m0s.
func short(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// shown formats a value for an error message and hides what may be secret: whole lists and sections, the text before
// an @ (redis://user:password@host), and the text after an = (redis://host?password=secret).
func shown(v any) string {
	if d, ok := v.(time.Duration); ok {
		return short(d)
	}
	switch reflect.ValueOf(v).Kind() {
	case reflect.Invalid, reflect.Map, reflect.Slice, reflect.Struct:
		return ""
	}
	text := fmt.Sprint(v)
	at := strings.LastIndex(text, "@")
	equals := strings.Index(text, "=")
	if equals >= 0 {
		text = text[:equals+1] + "…"
	}
	switch {
	case equals >= 0 && at > equals:
		text = "…" // the @ or the = may be part of a password
	case at >= 0:
		text = "…" + text[at:]
	}
	if len(text) > 80 {
		text = strings.ToValidUTF8(text[:80], "") + "…"
	}
	if _, isText := v.(string); isText {
		return fmt.Sprintf("%q", text)
	}
	return text
}
