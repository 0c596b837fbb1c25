package key

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

// maxDepth is how deeply arrays and objects may nest in a fingerprint. Each level scans its text again.
const maxDepth = 64

var errNotScalar = errors.New("the value must be a string or a number, not an object or array")

// ExtractFingerprint is like [Extractor.Extract], but [JSON] also accepts an array or an object. Listeners pass the
// result to dedup.FingerprintOf.
//
// Spacing, the order of an object's members and the escapes in strings make no difference. Everything else does: the
// order of an array, 1 instead of 1.0 or "1", and null instead of an absent member. It is an error if a member is
// repeated with different values, or if the value is nested more than 64 levels deep.
func (e *Extractor) ExtractFingerprint(m *Message) (string, error) {
	value, err := e.Extract(m)
	if !errors.Is(err, errNotScalar) { // A custom function that handles this error keeps its result.
		return value, err
	}
	again := *m
	again.allowComposite = true
	return e.Extract(&again)
}

// composite returns the fingerprint value of an array or object.
func composite(path string, r gjson.Result) (string, error) {
	isBuilt := r.Index == 0                               // The value is not a part of the body.
	if isBuilt && strings.TrimRight(path, "]}") != path { // gjson silently drops a field that is missing from a list.
		return "", errors.New("fields in brackets cannot be a fingerprint: use a template, as in {json:sku}/{json:amount}")
	}
	if !validJSON([]byte(r.Raw)) { // @fromstr can return any text.
		return "", errors.New("the value is not JSON: fix the producer, or change this setting")
	}
	text, err := canonical(r, maxDepth)
	if isBuilt && err == nil && strings.Trim(text, "[]{},") == "" {
		return "", nil // gjson builds this for a path that matches nothing, such as items.#.typo.
	}
	return text, err
}

// canonical returns the same text for all spellings of a JSON value. Stores hold its hash, so it must never change.
// encoding/json cannot do this, because it merges all invalid UTF-8 and drops repeated members.
func canonical(r gjson.Result, levels int) (string, error) {
	switch {
	case r.Type == gjson.String:
		return canonicalString(r), nil
	case r.Type != gjson.JSON:
		return r.Raw, nil
	case levels == 0:
		return "", fmt.Errorf("the value is nested more than %d levels deep: choose a part of it", maxDepth)
	case r.IsObject():
		return canonicalObject(r, levels)
	}
	var elements []string
	for _, element := range r.ForEach {
		text, err := canonical(element, levels-1)
		if err != nil {
			return "", err
		}
		elements = append(elements, text)
	}
	return "[" + strings.Join(elements, ",") + "]", nil
}

func canonicalObject(r gjson.Result, levels int) (string, error) {
	members := map[string]string{}
	for rawName, value := range r.ForEach {
		text, err := canonical(value, levels-1)
		if err != nil {
			return "", err
		}
		name := canonicalString(rawName)
		member := name + ":" + text
		if earlier, found := members[name]; found && earlier != member {
			return "", errors.New("a field in the value is repeated with different values: fix the producer")
		}
		members[name] = member
	}
	return "{" + strings.Join(slices.Sorted(maps.Values(members)), ",") + "}", nil
}

func canonicalString(r gjson.Result) string {
	n := strings.Count(r.Str, replacement)
	if n > 0 && n > strings.Count(r.Raw, replacement)+strings.Count(strings.ToLower(r.Raw), `\ufffd`) {
		return r.Raw // The string has a lone surrogate.
	}
	return strconv.QuoteToASCII(r.Str) // Unlike Quote, this does not depend on Go's Unicode version.
}
