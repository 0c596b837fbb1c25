package key

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const keyExpressions = "keys, property:NAME, json:PATH, body, message_id, default, " +
	"or a template such as {topic}:{json:order.no}"

const templatePieces = "{topic}, {tag}, {keys}, {property:NAME}, {json:PATH}, {body} or {message_id}"

var (
	// secondField matches two fields that are written as one, such as json:shop/json:no.
	secondField = regexp.MustCompile(`^(?:json|property):[^"\\]+?(?:｝?[-/,;+ |，；]|｝.) *｛?(?:json|property):.`)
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
// An expression that contains a brace is parsed as a [Template]. Errors list the allowed forms.
func Parse(expr string, standard *Extractor) (*Extractor, error) {
	key, err := parseExpr(expr, standard)
	if err != nil {
		return nil, fmt.Errorf("key %q: %w", expr, err)
	}
	return key, nil
}

func parseExpr(expr string, standard *Extractor) (*Extractor, error) {
	kind, _, hasArgument := strings.Cut(expr, ":")
	named := hasArgument && (kind == "property" || kind == "json")
	switch braces := strings.ContainsAny(expr, "{}"); {
	case named && braces:
		return nil, fmt.Errorf("braces are not allowed in a %s: expression; for a template, write {%s:NAME}",
			kind, kind)
	case named:
		return parsePiece(expr)
	case braces || strings.ContainsAny(expr, "｛｝"):
		return parseTemplate(expr)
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
	kind, argument, hasArgument := strings.Cut(piece, ":")
	switch {
	case hasArgument && (argument == "" || strings.TrimSpace(argument) != argument):
		return nil, fmt.Errorf("%s: must be followed by a name with no surrounding spaces", kind)
	case secondField.MatchString(piece):
		return nil, errors.New("each field needs its own ASCII braces, as in {json:shop}/{json:no}")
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
// {tag}, {keys}, {property:NAME}, {json:PATH}, {body} and {message_id}; write {{ and }} for literal braces.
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

// compiled is a parsed key template. A key alternates literal texts and values taken from the message: texts[0],
// pieces[0], texts[1] and so on, ending with a text.
type compiled struct {
	texts  []string
	pieces []*Extractor
}

func parseTemplate(template string) (*Extractor, error) {
	t := &compiled{}
	text := strings.Builder{}
	identifying := false
	for rest := template; rest != ""; {
		switch {
		case strings.HasPrefix(rest, "{{"), strings.HasPrefix(rest, "}}"):
			text.WriteByte(rest[0])
			rest = rest[2:]
		case rest[0] == '}':
			return nil, errors.New("unmatched }; write }} for a literal brace")
		case rest[0] != '{':
			text.WriteByte(rest[0])
			rest = rest[1:]
		default:
			name, after, closed := strings.Cut(rest[1:], "}")
			if !closed || strings.Contains(name, "{") {
				return nil, errors.New("unmatched {; write {{ for a literal brace")
			}
			if err := t.add(text.String(), name); err != nil {
				return nil, err
			}
			identifying = identifying || (name != "topic" && name != "tag")
			text.Reset()
			rest = after
		}
	}
	t.texts = append(t.texts, text.String())
	for i, constant := range t.texts {
		isPrefix := !slices.ContainsFunc(t.pieces[:i], func(e *Extractor) bool {
			return e.expression != "topic" && e.expression != "tag"
		})
		if name := t.lostField(constant, isPrefix); name != "" {
			return nil, fmt.Errorf("%s is constant text here, so different messages would look the same: "+
				"write {%s}, with one pair of ASCII braces", name, name)
		}
	}
	if !identifying {
		return nil, errors.New("all messages would have the same key: " +
			"add {keys}, {property:NAME}, {json:PATH}, {body} or {message_id}")
	}
	return builtin(template, t.key), nil
}

func (t *compiled) add(text, name string) error {
	if len(t.pieces) > 0 && (text == "" || !separates(text[0])) {
		return fmt.Errorf("missing separator before {%s}: add one, such as a colon", name)
	}
	piece, err := parsePiece(name)
	if err != nil {
		return err
	}
	t.texts = append(t.texts, text)
	t.pieces = append(t.pieces, piece)
	return nil
}

// lostField returns a placeholder that was mistyped and so became part of a constant text, or "". A label for one of
// the template's placeholders, as in json:no={json:no}, is not a mistake.
func (t *compiled) lostField(text string, isPrefix bool) string {
	matches := bracedField.FindAllStringSubmatch(text, -1)
	matches = append(matches, bareField.FindAllStringSubmatch(text, -1)...)
	for _, match := range matches {
		kind, argument, _ := strings.Cut(strings.Replace(match[1], "：", ":", 1), ":")
		name := strings.TrimSuffix(strings.ToLower(kind)+":"+strings.TrimSpace(argument), ":")
		if !slices.ContainsFunc(t.pieces, func(piece *Extractor) bool { return piece.expression == name }) {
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
	last := len(t.pieces) - 1
	for i, piece := range t.pieces {
		value, err := piece.Extract(m)
		if err != nil || (value == "" && !m.AllowMissing) {
			return "", err
		}
		key = append(key, t.texts[i]...)
		if i == last {
			key = append(key, value...)
			break
		}
		key = appendEscaped(key, value, t.texts[i+1][0])
	}
	return string(append(key, t.texts[last+1]...)), nil
}

func appendEscaped(dst []byte, value string, end byte) []byte {
	const digits = "0123456789ABCDEF"
	for i := 0; i < len(value); i++ {
		if c := value[i]; c != '%' && c != end {
			dst = append(dst, c)
			continue
		}
		dst = append(dst, '%', digits[value[i]>>4], digits[value[i]&15])
	}
	return dst
}
