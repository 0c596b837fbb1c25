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

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect/configfile"
)

// Limits of a configuration file, far above what a real one needs.
const (
	maxFile = 1 << 20 // bytes
	maxKeys = 100     // in one section; the YAML library compares each key with every other
)

// parse reads a YAML file. The YAML library rejects duplicate keys, cycles and aliases that expand too much.
func parse(file string) (map[string]any, error) {
	if file == "" {
		return nil, nil
	}
	data, err := configfile.Read(file, maxFile)
	if err != nil {
		return nil, err
	}
	if ext := strings.ToLower(filepath.Ext(file)); ext != ".yaml" && ext != ".yml" {
		return nil, fmt.Errorf("unsupported file extension %q: the configuration must be a YAML file ending in .yaml or "+
			".yml", ext)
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
		return nil, errors.New("the file contains more than one YAML document")
	}
	if err := disambiguate(&document); err != nil {
		return nil, err
	}
	var tree any
	if err := document.Decode(&tree); err != nil {
		return nil, withoutQuotes(err)
	}
	top, isSection := tree.(map[string]any)
	if !isSection && tree != nil {
		return nil, errors.New("the top level must consist of sections, such as rocketmq and store")
	}
	return top, nil
}

var leadingZero = regexp.MustCompile(`^[-+]?0[0-9_]+$`)

// disambiguate prevents two surprises of YAML. It rejects numbers such as 010, which would be read as 8, and it marks
// keys such as 1 or null as text, so that they are reported like other unknown keys.
func disambiguate(n *yaml.Node) error {
	isSection := n.Kind == yaml.MappingNode
	switch {
	case n.Kind == yaml.ScalarNode && n.ShortTag() != "!!str" && leadingZero.MatchString(n.Value):
		return fmt.Errorf("yaml: line %d: a number with a leading 0 is read as octal; remove the 0, or put the value in "+
			"quotes", n.Line)
	case isSection && len(n.Content) > 2*maxKeys:
		return fmt.Errorf("yaml: line %d: a section has more than %d keys", n.Line, maxKeys)
	}
	for i, child := range n.Content {
		isKey := isSection && i%2 == 0
		if isKey && child.Kind != yaml.ScalarNode {
			return fmt.Errorf("yaml: line %d: a key must be a plain name", child.Line)
		}
		if isKey && child.ShortTag() != "!!merge" {
			child.Tag = "!!str"
		}
		if err := disambiguate(child); err != nil {
			return err
		}
	}
	return nil
}

// quoted matches from the first quotation mark to the last, because the quoted text may contain more of them.
var quoted = regexp.MustCompile("(?s)[`\"'].*[`\"']")

// missingSyntax matches the parser's errors that quote only YAML's punctuation, as in "could not find expected ':'".
var missingSyntax = regexp.MustCompile(`^yaml: (line \d+: )?(could|did) not find `)

// withoutQuotes removes quoted parts of the file from a parser's error, because they may be secrets. For example, YAML
// reads a password that starts with * as an alias and prints its name.
func withoutQuotes(err error) error {
	text := err.Error()
	if missingSyntax.MatchString(text) {
		return err
	}
	if duplicates, ok := errors.AsType[*yaml.TypeError](err); ok {
		text = "yaml: " + duplicates.Errors[0]
	}
	name := strings.Trim(quoted.FindString(text), `"`)
	if len(schema().named(name, "")) == 0 { // The name of a known key is no secret.
		text = quoted.ReplaceAllString(text, "…")
	}
	if strings.Contains(text, "anchor") {
		text += "; a value that starts with * or & must be quoted"
	}
	return errors.New(text)
}
