package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
)

// safeWriter escapes terminal control characters. It cannot distinguish a forged line feed from ours, so text from a
// store or a broker is also escaped where it is read. Each write must end with a complete character.
type safeWriter struct{ out io.Writer }

func (w safeWriter) Write(text []byte) (int, error) {
	if _, err := io.WriteString(w.out, printable.Lines(string(text))); err != nil {
		return 0, err
	}
	return len(text), nil
}

// Escaped returns a writer that escapes terminal control characters, and writes to w.
func Escaped(w io.Writer) io.Writer { return safeWriter{w} }

// Unescaped returns the stream behind a result of [Escaped], or else w.
func Unescaped(w io.Writer) io.Writer {
	if safe, ok := w.(safeWriter); ok {
		return safe.out
	}
	return w
}

// WriteJSON writes a value as one line. It also escapes the invisible characters that JSON allows, such as U+009B and
// U+202E, because a terminal interprets them.
func WriteJSON(w io.Writer, v any) error {
	line, err := escapedJSON(v)
	if err != nil {
		return err
	}
	_, err = w.Write(append(line, '\n'))
	return err
}

// WriteJSONWithList is like [WriteJSON] for a value with a long list, which it encodes one item at a time. In v, that
// list must be empty, and no other field may have its name.
func WriteJSONWithList[T any](w io.Writer, v any, name string, list []T) error {
	line, err := escapedJSON(v)
	if err != nil {
		return err
	}
	opening := []byte(`"` + name + `":[`)
	before, after, _ := bytes.Cut(line, opening)
	out := bufio.NewWriter(Unescaped(w)) // Its first error is also the result of Flush.
	fmt.Fprintf(out, "%s%s", before, opening)
	separator := ""
	for _, item := range list {
		text, err := escapedJSON(item)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%s%s", separator, text)
		separator = ","
	}
	fmt.Fprintf(out, "%s\n", after)
	return out.Flush()
}

func escapedJSON(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	line := make([]byte, 0, len(text)+1)
	for _, r := range string(text) {
		if unicode.IsGraphic(r) {
			line = utf8.AppendRune(line, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			line = fmt.Appendf(line, `\u%04x`, unit)
		}
	}
	return line, nil
}
