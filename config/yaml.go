package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"

	"go.yaml.in/yaml/v3"
)

func (p *parser) yaml(data []byte) (map[string]any, error) {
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
	tree, err := p.yamlValue(document.Content[0], "", 0)
	return topSection(tree, err)
}

func (p *parser) yamlValue(n *yaml.Node, path string, depth int) (any, error) {
	if err := p.count(depth); err != nil {
		return nil, err
	}
	switch n.Kind {
	case yaml.AliasNode:
		return p.yamlValue(n.Alias, path, depth+1)
	case yaml.MappingNode:
		return p.yamlSection(n, path, depth)
	case yaml.SequenceNode:
		list := make([]any, 0, len(n.Content))
		for i, item := range n.Content {
			v, err := p.yamlValue(item, fmt.Sprintf("%s[%d]", path, i), depth+1)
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

func (p *parser) yamlSection(n *yaml.Node, path string, depth int) (any, error) {
	section := map[string]any{}
	merged := map[string]any{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		value := n.Content[i+1]
		if key.Kind != yaml.ScalarNode {
			return nil, fmt.Errorf("yaml: line %d: the key is not a name", key.Line)
		}
		v, err := p.yamlValue(value, join(path, key.Value), depth+1)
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
			p.reportDuplicate(join(path, key.Value), fmt.Sprintf(", again in line %d", key.Line))
			continue
		}
		section[key.Value] = v
	}
	merge(section, merged)
	return section, nil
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
