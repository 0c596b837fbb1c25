package key

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
)

const (
	quoted = keyexpr.Quoted
	// verbatim matches the parts of a gjson path in which any character can be meant: an escaped character, a string,
	// a query, and the start of an array that is a literal or a modifier's argument.
	verbatim = `\\.|` + quoted + `|#\((?:` + quoted + `|[^)])*\)|#\[(?:` + quoted + `|[^\]])*\]|[:!]\[+`
	// selector matches what JSONPath and jq write between brackets: a name, a filter, a wildcard, indexes or a slice.
	selector = quoted + `|'[^']*'|\?[^\]]*|\*|[-\d:, ]*`
)

var (
	subscript  = regexp.MustCompile(verbatim + `|\.?\[ *(` + selector + `) *\]`)
	rootPrefix = regexp.MustCompile(verbatim + `|(?:^|[\[,] *)(\$\.|\.$|\.[^.]|\.\.[^\d#])`)
	afterList  = regexp.MustCompile(`^(?:[.|][\d#@!\[{]|[,\]}])`) // what can follow a multipath
	quotedText = regexp.MustCompile(quoted)
	// fullWidth matches an index, a dot, a root or quotes from a Chinese input method.
	fullWidth = regexp.MustCompile(`[^\\]([【［])\d+[】］]|[\pL\pN_]([。．])[\pL\pN_]|^(＄)[.。．]|^(“).*”$`)
)

// checkPath rejects JSONPath, jq and JSON Pointer syntax, which gjson reads as the names of fields. The error shows
// an example path, after prefix.
func checkPath(prefix, path string) error {
	if len(keyexpr.Alternatives(path)) > 1 {
		return errors.New(`a path cannot contain ||: write key.FirstOf(key.JSON("order.id"), key.JSON("order.no"))`)
	}
	if strings.Contains(path, `.#(!="")`) {
		return errors.New(`#(!="") skips numbers, so a numeric ID would have no key: write json:order.id || json:order.no ` +
			"(key.FirstOf in Go) instead, and list the old setting in SameKeyAs (same_key_as); " +
			"if a message can have both fields, follow the upgrade step in CHANGELOG.md")
	}
	if match := fullWidth.FindStringSubmatch(quotedText.ReplaceAllString(path, "")); match != nil {
		return fmt.Errorf("%s is read as part of a field's name: write a path such as %sitems.0.id; if the name has that "+
			"character, put a backslash before it", strings.Join(match[1:], ""), prefix)
	}
	if strings.HasPrefix(path, "/") || hasRoot(path) || hasSubscript(path) {
		return fmt.Errorf("JSONPath, jq and JSON Pointer syntax is not supported: write a path such as %sitems.0.id; "+
			"if $ . / or [ is part of a field's name, put a backslash before it", prefix)
	}
	return nil
}

// hasRoot reports whether path, or a path in its multipath, starts like $.no or .no.
func hasRoot(path string) bool {
	return slices.ContainsFunc(rootPrefix.FindAllStringSubmatch(path, -1), func(m []string) bool { return m[1] != "" })
}

// hasSubscript reports whether path has brackets as in items[0]. A multipath, such as [0,1].0, does not count.
func hasSubscript(path string) bool {
	for _, at := range subscript.FindAllStringSubmatchIndex(path, -1) {
		if at[2] < 0 {
			continue
		}
		start, end := at[0], at[1]
		startsStep := start == 0 || path[start] == '.' || strings.ContainsAny(path[start-1:start], "|,[{")
		isList := afterList.MatchString(path[end:]) || strings.Contains(path[at[2]:at[3]], ",")
		if !startsStep || !isList {
			return true
		}
	}
	return false
}
