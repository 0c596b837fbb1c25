package keyexpr

import (
	"net/url"
	"strings"
	"sync"
)

// AppendValue appends the text before placeholder i, and the placeholder's value. In every value but the last, it
// escapes '%' and the first character of the following text, so that different values never give the same key.
func (t Template) AppendValue(key []byte, i int, value string) []byte {
	key = append(key, t.Texts[i]...)
	if i == len(t.Placeholders)-1 {
		return append(append(key, value...), t.Texts[i+1]...)
	}
	const digits = "0123456789ABCDEF"
	for n := range len(value) {
		if c := value[n]; c == '%' || c == t.Texts[i+1][0] {
			key = append(key, '%', digits[c>>4], digits[c&15])
		} else {
			key = append(key, c)
		}
	}
	return key
}

// Values returns the value of each placeholder in a key, or nil if the template cannot produce that key.
func (t Template) Values(key string) (values []string) {
	for i := range t.Placeholders {
		rest, found := strings.CutPrefix(key, t.Texts[i])
		next := t.Texts[i+1]
		if i == len(t.Placeholders)-1 {
			if last, ends := strings.CutSuffix(rest, next); found && ends && last != "" {
				return append(values, last)
			}
			break
		}
		end := strings.Index(rest, next[:min(len(next), 1)])
		if !found || end <= 0 {
			break
		}
		value, err := url.PathUnescape(rest[:end])
		if err != nil {
			break
		}
		values, key = append(values, value), rest[end:]
	}
	return nil
}

// IsUnset reports whether an ID looks as if the producer had not set it: it has only zeros, zero bytes, hyphens and
// dots, as an unset number or UUID does.
func IsUnset(id string) bool {
	for i := range len(id) {
		if id[i] != '0' && id[i] != 0 && id[i] != '-' && id[i] != '.' {
			return false
		}
	}
	return id != ""
}

// defaults has the listeners' default keys. They come from key.Func, so only this tells them from a user's function.
var defaults sync.Map

// MarkDefault notes that an extractor is a listener's default key, and returns it.
func MarkDefault[E any](extractor *E) *E {
	defaults.Store(extractor, nil)
	return extractor
}

// IsDefault reports whether an extractor was passed to [MarkDefault].
func IsDefault(extractor any) bool {
	_, found := defaults.Load(extractor)
	return found
}
