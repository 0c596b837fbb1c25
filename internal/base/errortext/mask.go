package errortext

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Placeholder stands for a masked value.
const Placeholder = "#"

const (
	minMaskedDigits = 8
	maxLabel        = 32 // how many bytes before a value are searched for its label

	// Chinese and other scripts without case (\p{Lo}) may have no spaces, so their letters do not continue a word.
	letters = `[\p{Lu}\p{Ll}\p{Nd}\pM]+`
	word    = letters + `(?:[_.+%@'-]+` + letters + `)*`
	ipv4    = `\d{1,3}(?:\.\d{1,3}){3}`

	afterLabel    = `\\?["']?[:=：]? ?$`
	jsonSeparator = `[{,](?: |\\[nrt])*`
)

var (
	firstWord     = regexp.MustCompile(`^(?:` + word + `|\p{Lo}+)(?:@\p{Lo}+(?:\.\pL+)+|@` + word + `)?`)
	stringPrefix  = regexp.MustCompile(`^(?:[bNXx]|binary|utf8\w*)'`)                // in SQL and Python
	groupedNumber = regexp.MustCompile(`^(?:\d{1,6}|\(\d{2,4}\))(?:[ -]\d{2,6})+\b`) // a card or phone number
	hexID         = regexp.MustCompile(`[[:xdigit:]]{12}`)
	emailAddress  = regexp.MustCompile(`(?:@|%40)[^@]*\pL`)

	// PostgreSQL puts values in parentheses, and does not escape them.
	rowStart = regexp.MustCompile(`(?:\)=|row contains )$`)
	rowEnd   = regexp.MustCompile(`\)(?: already exists| is (?:not present|still|duplicated)| conflicts with|\.(?: |$))`)

	identifier = regexp.MustCompile(`^[A-Za-z_][\w.$\[\]-]*$`)
	nameLabel  = regexp.MustCompile(`(?i)(?:\b(?:column|table|relation|constraint|index|schema|database|references|` +
		`function|field|property|parameter|type|topic|step|host|lookup|validation for|failed on the)|字段|索引|约束)` +
		afterLabel)
	// These precede the names in a foreign key, and the parts of a qualified name. A masked value leaves no quote behind.
	nameList = regexp.MustCompile("(?i)(?:(?:foreign key|constraint fails|`) \\(|`, |[`\"']\\.)$")

	beforeJSONName = regexp.MustCompile(jsonSeparator + `$`)
	// The quoted text after these is the cause of the error, in gRPC or in a JSON response.
	causeLabel = regexp.MustCompile(`(?:\berror: desc = |` + jsonSeparator + `"(?:error|msg)": ?)$`)

	code      = regexp.MustCompile(`^[\w.-]+$`)
	codeLabel = regexp.MustCompile(`(?i)(?:\b(?:(?:err|error|sub|ret|return|result|status|decline|reason|resp|` +
		`response)_?)?code|\berrno|\bstatus|错误码|状态码|返回码)` + afterLabel)

	quotedHost = regexp.MustCompile(`^(?:` + scheme + `[\w.:\[\]…-]*|` + ipv4 + `|[a-z\d.-]*[a-z.][a-z\d-]*:\d{2,5})$`)
	plainHost  = regexp.MustCompile(`^(?:` + ipv4 + `|(?:[a-z][a-z\d-]*\.){2,}[a-z]+)$`)
	symbol     = regexp.MustCompile(`^[[:punct:]]{0,2}$`) // such as the '<' of an unexpected HTML page

	quotes = [][2]string{
		{`'`, `'`}, {`"`, `"`}, {`\"`, `\"`}, {"`", "`"},
		{"“", "”"}, {"‘", "’"}, {"„", "“"}, {"«", "»"}, {"「", "」"}, {"『", "』"}, {"＂", "＂"},
	}
)

// Masked is like [Of], but first replaces quoted values, email addresses, long hexadecimal IDs and words with eight or
// more digits with [Placeholder]. It keeps most names from a schema, error codes and hosts, and treats a quoted cause
// as unquoted text, unless the error has a backslash. It takes linear time.
func Masked(v any) string {
	text := fmt.Sprint(v)
	m := masker{hasEscapes: strings.Contains(text, `\`)}
	m.add(Line(text))
	return Cut(m.done.String())
}

// masker moves a text from rest to done, one part at a time.
type masker struct {
	done   strings.Builder
	rest   string
	inJSON bool // a { has been seen

	// An escape such as \/ or \u0040 can hide a URL or an address from the rules, so a cause is then masked as a whole.
	hasEscapes bool
}

// add masks a text and appends it to done, until that has enough characters.
func (m *masker) add(text string) {
	m.rest = text
	for m.rest != "" && m.done.Len() < MaxLength*utf8.UTFMax {
		m.next()
	}
}

func (m *masker) next() {
	before := m.done.String()
	before = before[max(len(before)-maxLabel, 0):]
	if m.rest[0] == '(' && rowStart.MatchString(before) {
		m.maskRow()
		return
	}
	if opening, closing := m.quotePair(before); opening != "" {
		value, after := cutQuoted(m.rest[len(opening):], opening, closing)
		if !m.hasEscapes && causeLabel.MatchString(before) {
			m.maskInside(opening, value, after)
			return
		}
		m.move(len(m.rest)-len(after), !m.keepsQuoted(before, opening, value, after))
		return
	}
	if number := groupedNumber.FindString(m.rest); isLongNumber(number) {
		m.move(len(number), !isName(before, number))
		return
	}
	if prefix := stringPrefix.FindString(m.rest); prefix != "" { // It would pass for a word with an apostrophe.
		m.move(len(prefix)-len("'"), false)
		return
	}
	if w := firstWord.FindString(m.rest); w != "" {
		isHost := plainHost.MatchString(w) || strings.HasSuffix(before, "://")
		// Most random IDs have enough digits. The others are masked too, so that all errors of one cause look the same.
		isID := isLongNumber(w) || (strings.ContainsFunc(w, unicode.IsDigit) && hexID.MatchString(w))
		m.move(len(w), emailAddress.MatchString(w) || (isID && !isHost && !isName(before, w)))
		return
	}
	m.inJSON = m.inJSON || m.rest[0] == '{'
	_, size := utf8.DecodeRuneInString(m.rest)
	m.move(size, false)
}

func (m *masker) move(length int, mask bool) {
	if mask {
		m.done.WriteString(Placeholder)
	} else {
		m.done.WriteString(m.rest[:length])
	}
	m.rest = m.rest[length:]
}

// maskInside keeps the quotes with which the rest starts, and masks their value like any other text.
func (m *masker) maskInside(opening, value, after string) {
	m.move(len(opening), false)
	fromClosing := m.rest[len(value):]
	m.add(value)
	m.rest = fromClosing
	m.move(len(fromClosing)-len(after), false)
}

func (m *masker) maskRow() {
	m.move(len("("), false)
	length := len(m.rest)
	if end := rowEnd.FindStringIndex(m.rest); end != nil {
		length = end[0]
	}
	m.move(length, true)
}

// quotePair returns the quote with which the rest starts, and its counterpart. It returns "" if there is none.
func (m *masker) quotePair(before string) (opening, closing string) {
	last, _ := utf8.DecodeLastRuneInString(before)
	if isWordPart(last) && strings.HasPrefix(m.rest, "' ") { // as in "the users' orders"
		return "", ""
	}
	for _, pair := range quotes {
		if strings.HasPrefix(m.rest, pair[0]) {
			return pair[0], pair[1]
		}
	}
	return "", ""
}

func (m *masker) keepsQuoted(before, opening, value, after string) bool {
	isMySQLIndex := opening == "'" && strings.HasSuffix(before, " for key ")
	isJSONName := m.inJSON && beforeJSONName.MatchString(before) && strings.HasPrefix(after, ":") && !isLongNumber(value)
	if identifier.MatchString(value) && (isMySQLIndex || isJSONName || nameList.MatchString(before)) {
		return true
	}
	isStep := strings.HasSuffix(before, "dedup: step ") // The store has the names of steps anyway.
	return isStep || isName(before, value) || quotedHost.MatchString(value) || symbol.MatchString(value)
}

// cutQuoted splits a text at the quote that closes its value. Many programs do not escape the quotes in a value, so it
// goes on if the next quote can only be a closing one. Without a closing quote, the whole text is the value.
func cutQuoted(text, opening, closing string) (value, after string) {
	value = text
	closed := false
	mayBeInside := opening == closing || closing == "’"
	for i := 0; i < len(text); i++ {
		if !strings.HasPrefix(text[i:], closing) {
			if closed && strings.HasPrefix(text[i:], opening) {
				break
			}
			if text[i] == '\\' {
				i++
			}
			continue
		}
		rest := text[i+len(closing):]
		next, _ := utf8.DecodeRuneInString(rest)
		mayOpen := i > 0 && strings.IndexByte(" ([{=:,", text[i-1]) >= 0
		endsWord := rest == "" || strings.ContainsRune(" )]},.:;，。）", next)
		switch {
		case closed && (mayOpen || !endsWord):
			return value, after
		case mayBeInside && isWordPart(next): // an apostrophe
		case mayBeInside && mayOpen && unicode.IsLetter(next): // the start of an inner value
		default:
			value = text[:i]
			after = rest
			closed = true
		}
	}
	return value, after
}

// isName reports whether the text before a value shows that it is a name or an error code.
func isName(before, value string) bool {
	return (identifier.MatchString(value) && nameLabel.MatchString(before)) ||
		(code.MatchString(value) && codeLabel.MatchString(before))
}

func isWordPart(r rune) bool { return unicode.In(r, unicode.Lu, unicode.Ll, unicode.Nd) }

func isLongNumber(text string) bool {
	digits := 0
	for _, r := range text {
		if unicode.IsDigit(r) {
			digits++
		}
	}
	return digits >= minMaskedDigits
}
