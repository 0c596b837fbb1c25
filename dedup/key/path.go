package key

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/tidwall/gjson"
)

const (
	quoted = `"(?:\\.|[^"\\])*"`
	// verbatim matches the parts of a gjson path in which any character can be meant: an escaped character, a string,
	// a query, and the start of an array that is a literal or a modifier's argument.
	verbatim = `\\.|` + quoted + `|#\((?:` + quoted + `|[^)])*\)|#\[(?:` + quoted + `|[^\]])*\]|[:!]\[+`
	// selector matches what JSONPath and jq write between brackets: a name, a filter, a wildcard, indexes or a slice.
	selector = quoted + `|'[^']*'|\?[^\]]*|\*|[-\d:, ]*`
)

var (
	subscript    = regexp.MustCompile(verbatim + `|\.?\[ *(` + selector + `) *\]`)
	rootPrefix   = regexp.MustCompile(verbatim + `|(?:^|[\[,] *)(?:\$\.|\.$|\.[^.]|\.\.[^\d#])`)
	afterList    = regexp.MustCompile(`^(?:[.|][\d#@!\[{]|[,\]}])`) // what can follow a multipath
	simpleFilter = regexp.MustCompile(`^\?\(?@\.([\w.]+) *([=!<>]=|[<>]) *('[^'"]*'|"[^'"]*"|[\w.]+)\)?$`)
	noEquivalent = regexp.MustCompile(`\.\.|[ |()"?*]`) // recursive descent, operators and functions
	quotedText   = regexp.MustCompile(quoted)
	// fullWidth matches an index, a dot, a root or quotes from a Chinese input method.
	fullWidth = regexp.MustCompile(`[^\\]([【［])\d+[】］]|[\pL\pN_]([。．])[\pL\pN_]|^(＄)[.。．]|^(“).*”$`)
)

// checkPath rejects JSONPath, jq and JSON Pointer syntax, which gjson reads as the names of fields. The error shows
// the path in gjson syntax, after prefix.
func checkPath(prefix, path string) error {
	if strings.Contains(path, `.#(!="")`) {
		return errors.New(`#(!="") skips numbers, so a numeric ID would have no key: ` +
			`write [#(!=""),#(==~true)].0 instead, and list the old setting in SameKeyAs (same_key_as)`)
	}
	if match := fullWidth.FindStringSubmatch(quotedText.ReplaceAllString(path, "")); match != nil {
		return fmt.Errorf("%s is read as part of a field's name: write a path such as %sitems.0.id; if the name has that "+
			"character, put a backslash before it", strings.Join(match[1:], ""), prefix)
	}
	own := toGJSON(path)
	if own == path {
		return nil
	}
	if own == "" || noEquivalent.MatchString(subscript.ReplaceAllString(path, "x")) {
		own = "the full path, such as " + prefix + "items.0.id"
	} else {
		own = prefix + own
	}
	return fmt.Errorf("JSONPath, jq and JSON Pointer syntax is not supported: write %s; "+
		"if $ . / or [ is part of a field's name, put a backslash before it", own)
}

// toGJSON translates a path to gjson syntax. It returns a gjson path unchanged, and "" if it finds no translation.
func toGJSON(path string) string {
	if pointer, ok := strings.CutPrefix(path, "/"); ok {
		return strings.NewReplacer("/", ".", ".", `\.`, "~1", `\/`, "~0", "~").Replace(pointer)
	}
	if path == "." {
		return "@this"
	}
	return rootPrefix.ReplaceAllStringFunc(withoutSubscripts(path), func(match string) string {
		if strings.ContainsAny(match[:1], `\"#:!`) {
			return match
		}
		before, after, _ := strings.Cut(match, ".")
		return strings.TrimSuffix(before, "$") + after
	})
}

// withoutSubscripts rewrites items[0] as items.0. It returns "" if a subscript has no translation.
func withoutSubscripts(path string) string {
	var own strings.Builder
	done := 0
	for _, at := range subscript.FindAllStringSubmatchIndex(path, -1) {
		start, end := at[0], at[1]
		if at[2] < 0 {
			continue
		}
		inside := strings.TrimSpace(path[at[2]:at[3]])
		startsStep := start == 0 || path[start] == '.' || strings.ContainsAny(path[start-1:start], "|,[{")
		if startsStep && (afterList.MatchString(path[end:]) || strings.Contains(inside, ",")) {
			continue // This is a multipath, such as [0,1].0.
		}
		step := stepFor(inside)
		if step == "" || (step == "#" && end == len(path)) { // At the end, # would count the elements.
			return ""
		}
		own.WriteString(path[done:start] + "." + step)
		done = end
	}
	return own.String() + path[done:]
}

// stepFor returns the gjson step for the text between a subscript's brackets, or "" if there is none.
func stepFor(inside string) string {
	switch {
	case inside == "" || inside == "*":
		return "#"
	case inside == "-1":
		return "@reverse.0"
	case inside[0] == '"' || inside[0] == '\'':
		return gjson.Escape(inside[1 : len(inside)-1])
	case simpleFilter.MatchString(inside):
		return strings.ReplaceAll(simpleFilter.ReplaceAllString(inside, "#($1$2$3)"), "'", `"`)
	case strings.Trim(inside, "0123456789") == "":
		return inside
	}
	return ""
}
