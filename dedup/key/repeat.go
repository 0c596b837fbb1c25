package key

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

// pathGroup matches the parts of a gjson path in which dots and commas are not separators.
const pathGroup = `\\.|#\(.*?\)`

// filters matches the steps that only shorten a list, such as #(!=0)# and [#(!=""),#(==~true)].
const filters = `(?:[.|](?:#\([^)]*\)#|\[#\([^\]]*\)\]))*`

var (
	pathStep   = regexp.MustCompile(`(?:` + pathGroup + `|[^.|])+`)
	pathItem   = regexp.MustCompile(`(?:` + pathGroup + `|[^,])+`)
	pathEscape = regexp.MustCompile(`^(#\(.*)|\\(.)`) // a query keeps its backslashes
	multipath  = regexp.MustCompile(
		`^(?:(.*?[^\\])[.|])??\[(.*?)\]` + filters + `(?:[.|]` + pathStep.String() + `(?:[.|](.+))?)?$`)
)

// A field is a value that a gjson path reads.
type field struct {
	path   string
	steps  [][]byte // the names, indexes and queries in path, each between quotes
	escape string   // a text that occurs in every escaped spelling of those names
}

// fieldsOf returns the fields that path reads. For example, a.[b,c].0.d reads a|b|d and a|c|d.
func fieldsOf(path string) (fields []field) {
	parts := multipath.FindStringSubmatch(path)
	if parts == nil {
		return []field{newField(path)}
	}
	for _, item := range pathItem.FindAllString(parts[2], -1) {
		joined := strings.TrimSuffix(parts[1]+"|"+item+"|"+parts[3], "|")
		fields = append(fields, newField(strings.TrimPrefix(joined, "|")))
	}
	return fields
}

func newField(path string) field {
	f := field{path: path, escape: `\u00`}
	for _, step := range pathStep.FindAllString(path, -1) {
		f.steps = append(f.steps, []byte(`"`+pathEscape.ReplaceAllString(step, "$1$2")+`"`))
	}
	if strings.ContainsFunc(path, func(r rune) bool { return r < ' ' || r > '~' || strings.ContainsRune(`"/\`, r) }) {
		f.escape = `\`
	}
	return f
}

// ambiguous reports whether a repeated name gives f more than one value in body, which must be valid JSON or empty.
func (f field) ambiguous(body []byte) bool {
	if !f.mayRepeat(body) {
		return false
	}
	var s search
	inMap, _ := s.walk(bytes.TrimSpace(body), f.steps)
	if !s.repeated {
		return false
	}
	key := keyAt([]byte(gjson.GetBytes(body, f.path).Raw))
	return s.differs || keyAt(s.last) != key || keyAt(inMap) != key
}

// mayRepeat is a fast check that rules out most bodies.
func (f field) mayRepeat(body []byte) bool {
	for _, step := range f.steps {
		if _, rest, _ := bytes.Cut(body, step); bytes.Contains(rest, step) {
			return true
		}
	}
	return bytes.Contains(body, []byte(f.escape))
}

// A search visits every occurrence of a field. It holds a value as the rest of the body from the value's first byte.
type search struct {
	last     []byte // the last value found; encoding/json keeps it in a struct, because it merges repeated objects
	repeated bool   // a name on the path occurs twice in one object
	differs  bool   // two of the values found are different keys
}

// walk follows steps from value. It returns the value that encoding/json keeps in a map, where a repeated object
// replaces the earlier one. It also returns how many bytes of value the caller can skip.
func (s *search) walk(value []byte, steps [][]byte) (inMap []byte, skip int) {
	switch {
	case len(value) == 0:
	case len(steps) == 0:
		s.differs = s.differs || (s.last != nil && keyAt(s.last) != keyAt(value))
		s.last = value
		return value, 0
	case value[0] == '[' && steps[0][1] == '#':
		match := gjson.GetBytes(value, string(bytes.Trim(steps[0], `"`))).Raw
		if gjson.Valid(match) { // A malformed query can return text that is not JSON.
			inMap, _ = s.walk(bytes.TrimSpace([]byte(match)), steps[1:])
		}
	case value[0] == '[' || value[0] == '{':
		return s.walkMembers(value, steps)
	}
	return inMap, 0
}

// walkMembers is walk for an object or array. It does not use gjson's ForEach, which needs a copy of the body.
func (s *search) walkMembers(parent []byte, steps [][]byte) (inMap []byte, skip int) {
	found := false
	index := 0
	i := 1
	for depth := 1; depth > 0; i++ {
		if depth == 1 && (i == 1 || parent[i-1] == ',') {
			if value := member(parent[0], index, bytes.TrimSpace(parent[i:]), steps[0]); value != nil {
				s.repeated = s.repeated || found
				found = true
				inMap, skip = s.walk(value, steps[1:])
				i = len(parent) - len(value) + skip
			}
			index++
		}
		switch parent[i] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		case '"':
			i = closingQuote(parent, i)
		}
	}
	return inMap, i
}

// member returns the value of the object member or array element at the start of text if step selects it, or nil.
func member(opener byte, index int, text, step []byte) []byte {
	want := step[1 : len(step)-1]
	if opener == '[' && text[0] != ']' && bytes.Equal(strconv.AppendInt(make([]byte, 0, 20), int64(index), 10), want) {
		return text
	}
	if opener == '[' || text[0] == '}' {
		return nil
	}
	end := closingQuote(text, 0)
	name := text[1:end]
	if bytes.IndexByte(name, '\\') >= 0 {
		name = []byte(keyAt(text))
	}
	if !bytes.Equal(name, want) {
		return nil
	}
	return bytes.TrimLeft(text[end+1:], ": \t\r\n")
}

// closingQuote returns the index of the quote that ends the JSON string at text[i].
func closingQuote(text []byte, i int) int {
	for i++; text[i] != '"'; i++ {
		if text[i] == '\\' {
			i++
		}
	}
	return i
}

// keyAt returns the key for the JSON value at the start of text. For an object or array it returns the JSON itself.
func keyAt(text []byte) string {
	value := gjson.GetBytes(text, "..0") // the first of several values
	key, err := scalar(value)
	if err != nil {
		return value.Raw
	}
	return key
}
