// Package textfile decodes the text files that people give us, such as the configuration and passwords. A message's
// body is not such a file, and keeps its bytes.
package textfile

import (
	"bytes"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader removes a byte order mark from a file's content, and converts UTF-16 with such a mark to UTF-8. Editors and
// shells on Windows write both. Content without a mark stays as it is.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// Decode is like NewReader, for content that has been read.
func Decode(content []byte) []byte {
	text, _ := io.ReadAll(NewReader(bytes.NewReader(content))) // Invalid UTF-16 becomes U+FFFD.
	return text
}
