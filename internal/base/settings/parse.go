package settings

import (
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
)

var leadingDays = regexp.MustCompile(`^([-+]?\d*\.?\d+)d(\d.*)?$`)

// ParseDuration is like time.ParseDuration, but also accepts days of 24 hours, as in 2d or 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	if match := leadingDays.FindStringSubmatch(text); match != nil {
		days, _ := strconv.ParseFloat(match[1], 64) // A number that is too large is rejected below.
		text = fmt.Sprintf("%fh%s", 24*days, match[2])
	}
	return time.ParseDuration(text)
}

// SplitList splits a list of addresses or durations at commas, semicolons and white space. Text with an @ or an = stays
// in one piece, because it may have a password that contains those separators.
func SplitList(text string) []string {
	if strings.ContainsAny(text, "@=") {
		return []string{strings.TrimSpace(text)}
	}
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) })
}

// ParseURL is like url.Parse, but ignores white space around the URL, and accepts spaces in its password.
func ParseURL(text string) (*url.URL, error) {
	return url.Parse(strings.ReplaceAll(strings.TrimSpace(text), " ", "%20"))
}
