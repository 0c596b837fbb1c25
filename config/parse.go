package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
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

// parse reads a YAML file. It reports a key that is set twice, and keeps that key's first value.
func parse(file string, data []byte, r *report) (map[string]any, error) {
	if ext := strings.ToLower(filepath.Ext(file)); file != "" && ext != ".yaml" && ext != ".yml" {
		return nil, fmt.Errorf("ending %q: write the configuration in YAML, in a file that ends in .yaml or .yml", ext)
	}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	var document yaml.Node
	switch err := decoder.Decode(&document); {
	case errors.Is(err, io.EOF):
		return nil, nil
	case err != nil:
		return nil, withoutQuotes(err)
	}
	if err := decoder.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return nil, errors.New("more than one document")
	}
	p := parser{report: r}
	tree, err := p.value(document.Content[0], "", 0)
	if err != nil {
		return nil, err
	}
	top, isSection := tree.(map[string]any)
	if !isSection && tree != nil {
		return nil, errors.New("want sections such as rocketmq: at the top")
	}
	return top, nil
}

// parser turns YAML nodes into maps, lists and values, within the limits of a configuration file.
type parser struct {
	report *report
	values int
}

func (p *parser) value(n *yaml.Node, path string, depth int) (any, error) {
	if err := p.count(depth); err != nil {
		return nil, err
	}
	switch n.Kind {
	case yaml.AliasNode:
		return p.value(n.Alias, path, depth+1)
	case yaml.MappingNode:
		return p.section(n, path, depth)
	case yaml.SequenceNode:
		list := make([]any, 0, len(n.Content))
		for i, item := range n.Content {
			v, err := p.value(item, fmt.Sprintf("%s[%d]", path, i), depth+1)
			if err != nil {
				return nil, err
			}
			list = append(list, v)
		}
		return list, nil
	}
	if leadingZero.MatchString(n.Value) {
		return n.Value, nil
	}
	var v any
	if n.Decode(&v) != nil {
		return nil, fmt.Errorf("yaml: line %d: the value does not fit its tag", n.Line)
	}
	return v, nil
}

// leadingZero matches a number such as 010, which YAML would read as 8. It is kept as text instead, so that it means
// the same as in an environment variable.
var leadingZero = regexp.MustCompile(`^[-+]?0[0-9_]+$`)

func (p *parser) section(n *yaml.Node, path string, depth int) (any, error) {
	section := map[string]any{}
	merged := map[string]any{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		value := n.Content[i+1]
		if key.Kind != yaml.ScalarNode {
			return nil, fmt.Errorf("yaml: line %d: the key is not a name", key.Line)
		}
		v, err := p.value(value, join(path, key.Value), depth+1)
		if err != nil {
			return nil, err
		}
		if key.ShortTag() == "!!merge" {
			if !merge(merged, v) {
				return nil, fmt.Errorf("yaml: line %d: << merges sections only", key.Line)
			}
			continue
		}
		if _, taken := section[key.Value]; taken {
			p.reportDuplicate(join(path, key.Value), key.Line)
			continue
		}
		section[key.Value] = v
	}
	merge(section, merged)
	return section, nil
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
func (p *parser) reportDuplicate(path string, line int) {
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
	p.report.wrong(path, "", "the key is set twice, again in line %d", line)
}

// merge implements YAML's << key: it copies the keys that the section lacks from another section, or from a list of
// sections. It returns false for any other value.
func merge(section map[string]any, v any) bool {
	switch v := v.(type) {
	case map[string]any:
		for name, value := range v {
			if _, taken := section[name]; !taken {
				section[name] = value
			}
		}
		return true
	case []any:
		for _, one := range v {
			if _, isSection := one.(map[string]any); !isSection || !merge(section, one) {
				return false
			}
		}
		return true
	}
	return false
}

var quoted = regexp.MustCompile("`[^`]*`|\"[^\"]*\"|'[^']*'")

// withoutQuotes removes quoted parts of the file from a parser's error, because they may be secrets. For example,
// YAML reads a password that begins with * as an alias and prints its name.
func withoutQuotes(err error) error {
	text := quoted.ReplaceAllString(err.Error(), "…")
	if strings.Contains(text, "anchor") {
		text += "; a value that begins with * or & needs quotes"
	}
	return errors.New(text)
}
