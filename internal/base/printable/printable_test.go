package printable_test

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
)

func TestOnlyInvisibleCharactersAreEscaped(t *testing.T) {
	const text = "订单 \"a\\b\"\x1b[2J\r\u009b\u202e\xff\n\tend"
	const escaped = `订单 "a\b"\x1b[2J\r\u009b\u202e\xff`
	if got, want := printable.Line(text), escaped+`\n\tend`; got != want {
		t.Errorf("Line: got %q, want %q", got, want)
	}
	if got, want := printable.Lines(text), escaped+"\n\tend"; got != want {
		t.Errorf("Lines: got %q, want %q", got, want)
	}
}

func FuzzALineIsVisible(f *testing.F) {
	f.Add("a\x00\xe2\x80\u2028\U000e0041")
	f.Fuzz(func(t *testing.T, text string) {
		got := printable.Line(text)
		invisible := strings.ContainsFunc(got, func(r rune) bool { return !unicode.IsGraphic(r) })
		if invisible || !utf8.ValidString(got) || !printable.Is(got) {
			t.Errorf("got %q for %q", got, text)
		}
	})
}
