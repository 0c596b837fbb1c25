// Package textfile decodes the text files that people give us, such as the configuration and passwords. A message's
// body is not such a file, and keeps its bytes.
package textfile

import (
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode removes a byte order mark from a file's content, and converts UTF-16 with such a mark to UTF-8. Editors and
// shells on Windows write both. Content without a mark stays as it is.
func Decode(content []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), content) // Invalid UTF-16 becomes U+FFFD.
	return text
}
