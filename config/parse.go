package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/pelletier/go-toml/v2"
)

// Limits of a configuration file, far above what a real one needs.
const (
	maxFile   = 1 << 20 // bytes
	maxDepth  = 16      // nesting of sections and lists
	maxValues = 20_000  // values after YAML aliases are expanded
)

var (
	errDeep  = fmt.Errorf("sections or lists nested more than %d deep", maxDepth)
	errLarge = fmt.Errorf("more than %d values", maxValues)
)

// parse reads YAML, TOML or JSON, depending on the file's extension. It reports a key that is set twice, and keeps
// that key's first value.
func parse(file string, data []byte, r *report) (map[string]any, error) {
	p := parser{report: r}
	switch ext := strings.ToLower(filepath.Ext(file)); ext {
	case ".yaml", ".yml":
		return p.yaml(data)
	case ".toml":
		return p.toml(data)
	case ".json":
		return p.json(data)
	default:
		return nil, fmt.Errorf("ending %q, want .yaml, .yml, .toml or .json", ext)
	}
}

type parser struct {
	report *report
	values int
}

func (p *parser) count(depth int) error {
	p.values++
	switch {
	case depth > maxDepth:
		return errDeep
	case p.values > maxValues:
		return errLarge
	}
	return nil
}

// reportDuplicate reports a known key that is set twice. It skips unknown keys: they are reported elsewhere, and
// their names may contain a secret.
func (p *parser) reportDuplicate(path, where string) {
	n := schema()
	for name := range strings.SplitSeq(path, ".") {
		name, _, inList := strings.Cut(name, "[")
		n = n.keys[name]
		if n != nil && inList {
			n = n.item
		}
		if n == nil {
			return
		}
	}
	p.report.wrong(path, "", "the key is set twice%s", where)
}

func topSection(tree any, err error) (map[string]any, error) {
	top, ok := tree.(map[string]any)
	if err == nil && !ok && tree != nil {
		err = errors.New("want sections such as rocketmq: at the top")
	}
	return top, err
}

var quoted = regexp.MustCompile("`[^`]*`|\"[^\"]*\"|'[^']*'")

// oddName matches a key name containing :, = or @ in a TOML error. Such a name may hold a secret and is hidden.
var oddName = regexp.MustCompile(`(?s)\b(key|table) .*[:=@].* (is already|already|should)`)

// withoutQuotes removes quoted parts of the file from a parser's error, because they may be secrets. For example,
// YAML reads a password that begins with * as an alias and prints its name.
func withoutQuotes(err error) error {
	text := quoted.ReplaceAllString(err.Error(), "…")
	text = oddName.ReplaceAllString(text, "$1 … $2")
	if strings.Contains(text, "anchor") {
		text += "; a value that begins with * or & needs quotes"
	}
	return errors.New(text)
}

func (p *parser) toml(data []byte) (map[string]any, error) {
	if tooDeep(data) {
		return nil, errDeep // the TOML parser recurses and could overflow the stack
	}
	tree := map[string]any{}
	err := toml.Unmarshal(data, &tree)
	if where := (*toml.DecodeError)(nil); errors.As(err, &where) {
		line, column := where.Position()
		return nil, fmt.Errorf("line %d, column %d: %w", line, column, withoutQuotes(err))
	}
	if err != nil {
		return nil, withoutQuotes(err)
	}
	return tree, nil
}

// tooDeep estimates whether a TOML file is nested too deeply to parse. It counts open brackets and the dots of each
// line, including those in strings and comments.
func tooDeep(data []byte) bool {
	const most = 100 * maxDepth
	open := 0
	dots := 0
	for _, c := range data {
		switch c {
		case '[', '{':
			open++
		case ']', '}':
			open = max(open-1, 0)
		case '.':
			dots++
		case '\n':
			dots = 0
		}
		if open > most || dots > most {
			return true
		}
	}
	return false
}
