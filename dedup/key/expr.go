package key

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
)

const keyExpressions = "keys, property:NAME, json:PATH, body, message_id, default, " +
	"or a template such as {topic}:{json:order.no}"

const templatePieces = "{topic}, {tag}, {keys}, {property:NAME}, {json:PATH}, {body} or {message_id}"

var (
	// secondField matches two fields that are written as one, such as json:shop/json:no.
	secondField = regexp.MustCompile(`^(?:json|property):[^"\\]+?(?:｝?[-/,;+ |，；｜]|｝.) *｛?(?:json|property):.`)
	// bracedField matches a placeholder in literal or full-width braces.
	bracedField = regexp.MustCompile(`(?i)[{｛] *(topic|tag|keys|body|message_id|(?:json|property)[:：][^{}｝]+?) *[}｝]`)
	// bareField matches a placeholder without braces. Ordinary words, such as keys and body, can be meant as text.
	bareField = regexp.MustCompile(`(?i)(?:^|[^a-z\d])((?:json|property)[:：] *[^\s/:;|+={}()<>]*[\pL\pN_]|message_id$)`)
	// otherSyntax matches a field in the syntax of Mustache, Go templates or JSONPath, such as {{order.no}}.
	otherSyntax = regexp.MustCompile(`[{｛] *\.?([-\pL\pN_.\[\]]+) *[}｝]|\$\.([\pL\pN_.]+)`)
)

// Parse converts a key expression from a configuration file into an [Extractor]:
//
//	keys           Keys
//	property:NAME  Property(NAME)
//	json:PATH      JSON(PATH)
//	body           Body
//	message_id     MessageID
//	default        the standard argument, usually listener.DefaultKey()
//
// Alternatives such as json:order.id || json:order.no give [FirstOf]; a || inside a quoted string is part of its path.
// An expression that contains a brace is parsed as a [Template]. Errors list the allowed forms.
func Parse(expr string, standard *Extractor) (*Extractor, error) {
	key, err := parseExpr(expr, standard)
	if err != nil {
		return nil, fmt.Errorf("key %q: %w", expr, err)
	}
	return key, nil
}

func parseExpr(expr string, standard *Extractor) (*Extractor, error) {
	kind, _, _ := strings.Cut(expr, ":")
	switch {
	case keyexpr.IsNamed(expr) && strings.ContainsAny(expr, "{}"):
		return nil, fmt.Errorf("braces are not allowed in a %s: expression; for a template, write {%s:NAME}",
			kind, kind)
	case keyexpr.IsTemplate(expr):
		return parseTemplate(expr)
	case keyexpr.IsNamed(expr), len(keyexpr.Alternatives(expr)) > 1:
		return parsePiece(expr)
	case expr == "default":
		return standard, nil
	case expr == "topic" || expr == "tag":
		return nil, errors.New("many messages share this value and would be skipped as duplicates")
	}
	key, err := parsePiece(expr)
	if err != nil {
		return nil, errors.New("must be " + keyExpressions)
	}
	return key, nil
}

// parsePiece parses the text between one pair of braces in a key template, such as json:order.no.
func parsePiece(piece string) (*Extractor, error) {
	if fields := keyexpr.Alternatives(piece); len(fields) > 1 {
		return parseAlternatives(fields)
	}
	kind, argument, hasArgument := strings.Cut(piece, ":")
	switch {
	case hasArgument && (argument == "" || strings.TrimSpace(argument) != argument):
		return nil, fmt.Errorf("%s: must be followed by a name with no surrounding spaces", kind)
	case secondField.MatchString(piece):
		return nil, errors.New("each field needs its own ASCII braces, as in {json:shop}/{json:no}; " +
			"for the first one that is set, write json:id || json:no")
	case hasArgument && kind == "property":
		return Property(argument), nil
	case hasArgument && kind == "json":
		return JSON(argument), checkPath("json:", argument)
	}
	switch piece {
	case "topic":
		return builtin(piece, func(m *Message) (string, error) { return m.Topic, nil }), nil
	case "tag":
		return builtin(piece, func(m *Message) (string, error) { return m.Tag, nil }), nil
	case "keys":
		return Keys(), nil
	case "body":
		return Body(), nil
	case "message_id":
		return MessageID(), nil
	}
	return nil, fmt.Errorf("unknown placeholder {%s}: must be %s", piece, templatePieces)
}

// Template builds a key from several placeholders, such as {topic}:{json:order.no}. The placeholders are {topic},
// {tag}, {keys}, {property:NAME}, {json:PATH}, {body} and {message_id}; write {{ and }} for literal braces. A
// placeholder can have alternatives, as in {json:order.id || json:order.no}; see [FirstOf].
//
// A message has no key if any placeholder's value is missing. At least one placeholder must vary between messages, and
// placeholders must be separated by a space or by ASCII punctuation other than '%'. Different values never produce the
// same key: in every value but the last, '%' and the first character of the following text are escaped as %XX. The
// listener rejects a template that breaks these rules, or whose constant text looks like a placeholder, such as json:no
// without braces or {{json:no}}.
func Template(template string) *Extractor {
	key, err := parseTemplate(template)
	if err != nil {
		return invalid(fmt.Sprintf("key.Template %q: %v", template, err))
	}
	return key
}

// compiled is a parsed key template, with an extractor for each placeholder.
type compiled struct {
	keyexpr.Template
	pieces []*Extractor
}

func parseTemplate(template string) (*Extractor, error) {
	split, err := keyexpr.SplitTemplate(template)
	if err != nil {
		return nil, err
	}
	t := &compiled{Template: split}
	for i, name := range t.Placeholders {
		if text := t.Texts[i]; i > 0 && (text == "" || !separates(text[0])) {
			return nil, fmt.Errorf("missing separator before {%s}: add one, such as a colon", name)
		}
		piece, err := parsePiece(name)
		if err != nil {
			return nil, err
		}
		t.pieces = append(t.pieces, piece)
		t.Placeholders[i] = piece.expression // The spaces around || must not change the setting's name.
	}
	for i, constant := range t.Texts {
		if name := t.lostField(constant, !slices.ContainsFunc(t.Placeholders[:i], keyexpr.Varies)); name != "" {
			return nil, fmt.Errorf("%s is constant text here, so different messages would look the same: "+
				"write {%s}, with one pair of ASCII braces", name, name)
		}
	}
	if !slices.ContainsFunc(t.Placeholders, keyexpr.Varies) {
		return nil, errors.New("all messages would have the same key: " +
			"add {keys}, {property:NAME}, {json:PATH}, {body} or {message_id}")
	}
	return builtin(t.String(), t.key), nil
}

// lostField returns a placeholder that was mistyped and so became part of a constant text, or "". A label for one of
// the template's placeholders, as in json:no={json:no}, is not a mistake.
func (t *compiled) lostField(text string, isPrefix bool) string {
	matches := bracedField.FindAllStringSubmatch(text, -1)
	matches = append(matches, bareField.FindAllStringSubmatch(text, -1)...)
	for _, match := range matches {
		kind, argument, _ := strings.Cut(strings.Replace(match[1], "：", ":", 1), ":")
		name := strings.TrimSuffix(strings.ToLower(kind)+":"+strings.TrimSpace(argument), ":")
		if !slices.Contains(t.Placeholders, name) {
			return name
		}
	}
	if len(matches) > 0 {
		return ""
	}
	if isPrefix { // A prefix can have a word in literal braces, like a Redis hash tag.
		text = strings.ReplaceAll(text, "{", " ")
	}
	if match := otherSyntax.FindStringSubmatch(text); match != nil {
		return "json:" + match[1] + match[2]
	}
	return ""
}

// separates reports whether a byte may separate two placeholders of a key template: printable ASCII that cannot
// be part of a %XX escape.
func separates(c byte) bool {
	letterOrDigit := ('0' <= c && c <= '9') || ('A' <= c && c <= 'Z') || ('a' <= c && c <= 'z')
	return c >= ' ' && c < 0x7f && c != '%' && !letterOrDigit
}

func (t *compiled) key(m *Message) (string, error) {
	key := make([]byte, 0, 64)
	for i, piece := range t.pieces {
		value, err := piece.Extract(m)
		if err != nil || (value == "" && !m.AllowMissing) {
			return "", err
		}
		key = t.AppendValue(key, i, value)
	}
	return string(key), nil
}
