package key

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/tidwall/gjson"
)

// Keys uses the KEYS property, which producers set with WithKeys, or a Kafka record's key. If it is not set, the
// message has no business key.
//
// Multiple KEYS are an error, because the keys A and B are indistinguishable from the single key "A B". Use
// [Property]("KEYS") to treat the whole list as one key. Trailing spaces are trimmed from KEYS, but not from a Kafka
// key.
func Keys() *Extractor { return builtin("keys", keysKey) }

func keysKey(m *Message) (string, error) {
	keys := m.trimKeys(m.Keys)
	if !m.WholeKeys && strings.Contains(keys, " ") {
		return "", errors.New("key.Keys: KEYS contains a space, which separates multiple keys: " +
			"send one key without spaces, or set the key to property:KEYS")
	}
	return keys, nil
}

// trimKeys trims trailing spaces from RocketMQ's KEYS. Up to v2.1.1, rocketmq-client-go puts one after each key.
func (m *Message) trimKeys(keys string) string {
	if m.WholeKeys {
		return keys
	}
	return strings.TrimRight(keys, " ")
}

// Property uses the named message property as the key. If it is not set, the message has no key. The listener rejects
// an empty name. Trailing spaces are trimmed from RocketMQ's KEYS, as in [Keys].
func Property(name string) *Extractor {
	if name == "" {
		return invalid("key.Property: the property name must not be empty")
	}
	if name == "KEYS" {
		trimmed := func(m *Message) (string, error) { return m.trimKeys(m.Property(name)), nil }
		return builtin("property:KEYS", trimmed)
	}
	return builtin("property:"+name, func(m *Message) (string, error) { return m.Property(name), nil })
}

// JSON uses the string, number or boolean at path in a JSON body as the key. The path uses gjson syntax, such as
// order.no or items.0.id. If the value is missing or null, or the body is empty, the message has no key. It is an error
// if a non-empty body is not JSON, or if the value is an object or array, which only a fingerprint can be (see
// [Extractor.ExtractFingerprint]).
//
// The listener rejects an empty path, and JSONPath, jq or JSON Pointer syntax such as $.no, .no, /no or items[0]. If
// a field has such a name, escape it: \$.no or items\[0]. If the first field's name is empty, write @this..no.
//
// Numbers are used exactly as written: long IDs keep all their digits, and 1 and 1.0 are different keys. The string "1"
// and the number 1 are the same key.
//
// It is also an error if a field on the path is repeated with different values, because your handler could read a
// different value from the key. Names that differ in letter case are different fields. Repeats are not detected in a
// query's condition, or from a wildcard, a modifier, "#.", a {...} multipath or a second [...] of fields onward.
func JSON(path string) *Extractor {
	if path == "" {
		return invalid("key.JSON: a path is required, such as order.no")
	}
	if err := checkPath("", path); err != nil {
		return invalid(fmt.Sprintf("key.JSON %s: %v", path, err))
	}
	fields := fieldsOf(path)
	extract := func(m *Message, isValid bool) (string, error) {
		value, err := valueAt(m, path, fields, isValid)
		if err != nil {
			return "", fmt.Errorf("key.JSON %s: %w", path, err)
		}
		return value, nil
	}
	key := builtin("json:"+path, func(m *Message) (string, error) { return extract(m, false) })
	key.fromValidJSON = func(m *Message) (string, error) { return extract(m, true) }
	return key
}

func valueAt(m *Message, path string, fields []field, isValid bool) (string, error) {
	if !isValid && len(m.Body) > 0 && !validJSON(m.Body) {
		return "", fmt.Errorf("the body is not JSON: %s: fix the producer, or change this setting", whyNotJSON(m.Body))
	}
	for _, f := range fields {
		if f.ambiguous(m.Body) {
			return "", errors.New("a field on this path is repeated with different values: fix the producer")
		}
	}
	r := gjson.GetBytes(m.Body, path) // the result does not point into the body
	if r.Type == gjson.JSON && m.allowComposite {
		return composite(path, r)
	}
	return scalar(r)
}

// replacement is Unicode's replacement character. gjson decodes every lone surrogate to it, so different values could
// look equal.
const replacement = "\uFFFD"

func scalar(r gjson.Result) (string, error) {
	switch r.Type {
	case gjson.Number:
		if r.Raw != "" {
			return r.Raw, nil
		}
	case gjson.String:
		if strings.Count(r.Str, replacement) > strings.Count(r.Raw, replacement) {
			return r.Raw, nil
		}
	case gjson.JSON:
		return "", errNotScalar
	}
	return r.String(), nil // "" for null and for a path that leads nowhere
}

// maxOpeners is the most opening brackets that a body may have to be validated by gjson. gjson is fast but
// recursive: four million brackets would need a gigabyte of stack and crash the process.
const maxOpeners = 10_000

func validJSON(body []byte) bool {
	if bytes.Count(body, []byte{'['})+bytes.Count(body, []byte{'{'}) <= maxOpeners {
		return gjson.ValidBytes(body)
	}
	return json.Valid(body) // encoding/json is slower, but limits the nesting depth
}

// whyNotJSON describes an invalid body without quoting it, as the errors of encoding/json would.
func whyNotJSON(body []byte) string {
	var syntax *json.SyntaxError
	switch {
	case bytes.HasPrefix(body, []byte("\xef\xbb\xbf")):
		return "it starts with a UTF-8 byte order mark"
	case bytes.HasPrefix(body, []byte("\xff\xfe")), bytes.HasPrefix(body, []byte("\xfe\xff")):
		return "it starts with a UTF-16 byte order mark"
	case errors.As(json.Unmarshal(body, new(json.RawMessage)), &syntax):
		return fmt.Sprintf("syntax error at byte %d of %d", syntax.Offset, len(body))
	}
	return "syntax error"
}

// Body uses the whole body as the key. It suits messages that contain only an ID, or whose duplicates are identical.
// Two messages with equal bodies are duplicates even if the producer meant both to be processed. A message with an
// empty body has no key.
//
// The key is the body's SHA-256 hash in 64 lowercase hex digits, so a body of any size or encoding works and never
// appears in logs or records. dedupctl, a dedup.Verifier and Java consumers that share the records must use that hash,
// too. If the body is a JSON number, [JSON]("@this") gives the number itself.
func Body() *Extractor { return builtin("body", bodyKey) }

func bodyKey(m *Message) (string, error) {
	if len(m.Body) == 0 {
		return "", nil
	}
	sum := sha256.Sum256(m.Body)
	return hex.EncodeToString(sum[:]), nil
}

// MessageID uses the message's ID as the key. With package anylistener, that is Message.ID. Use it there for messages
// that have no business key, so that only redeliveries are skipped.
//
// With package listener, use it only to share records with the Java library, where it is the default. Messages can be
// lost if a Java producer sends batches: on brokers up to 5.3.3, all messages in a batch have the same ID, so only one
// is processed. A message without UNIQ_KEY gets a new ID on every retry.
func MessageID() *Extractor {
	return builtin("message_id", func(m *Message) (string, error) { return m.ID, nil })
}
