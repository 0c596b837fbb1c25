package key

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
)

// FirstOf uses the first of two or more values that is set, such as the new and the old name of a renamed field. A
// value is not set if it is missing, null or empty, or has only zeros, hyphens and dots, like 0 or the nil UUID. If
// none is set, the message has no key. An error of an alternative is returned, and later ones are not tried.
//
// A message that has several of the values must have the same ID in each. The alternatives must come from [JSON],
// [Property], [Func] or FirstOf, and the listener rejects others. For RocketMQ's KEYS, use Property("KEYS").
func FirstOf(alternatives ...*Extractor) *Extractor {
	key, err := firstOf(slices.Clone(alternatives))
	if err != nil {
		return invalid("key.FirstOf: " + err.Error())
	}
	return key
}

func firstOf(alternatives []*Extractor) (*Extractor, error) {
	if len(alternatives) < 2 || slices.Contains(alternatives, nil) {
		return nil, errors.New("pass at least two alternatives, and no nil")
	}
	var expressions []string
	for _, alternative := range alternatives {
		expression, err := alternative.Expression()
		switch {
		case err != nil:
			return nil, err
		case keyexpr.IsDefault(alternative):
			return nil, badAlternative("default")
		case expression != "" && (!keyexpr.IsNamed(expression) || keyexpr.IsTemplate(expression)):
			return nil, badAlternative(expression)
		}
		expressions = append(expressions, expression)
	}
	key := Func(func(m *Message) (string, error) { return firstSet(alternatives, m) })
	if !slices.Contains(expressions, "") {
		key.expression = strings.Join(expressions, keyexpr.Or)
	}
	return key, nil
}

func firstSet(alternatives []*Extractor, m *Message) (string, error) {
	isJSON := false
	for _, alternative := range alternatives {
		extract := alternative.extract
		if isJSON && alternative.fromValidJSON != nil {
			extract = alternative.fromValidJSON
		}
		if value, err := extract(m); err != nil || (value != "" && !keyexpr.IsUnset(value)) {
			return value, err
		}
		isJSON = isJSON || alternative.fromValidJSON != nil
	}
	return "", nil
}

// parseAlternatives parses the parts of a placeholder such as json:order.id || json:order.no.
func parseAlternatives(fields []string) (*Extractor, error) {
	var alternatives []*Extractor
	for _, field := range fields {
		if !keyexpr.IsNamed(field) {
			return nil, badAlternative(field)
		}
		alternative, err := parsePiece(field)
		if err != nil {
			return nil, err
		}
		alternatives = append(alternatives, alternative)
	}
	return firstOf(alternatives)
}

func badAlternative(text string) error {
	advice := "write json:PATH or property:NAME on each side of ||, as in json:order.id || json:order.no"
	switch text {
	case "keys":
		advice = "many Kafka records can share a key; on RocketMQ, write property:KEYS"
	case "topic", "tag", "body", "message_id", "default":
		advice = "it would hide a typo in the others; " + advice
	}
	return fmt.Errorf("%q cannot be an alternative: %s", text, advice)
}
