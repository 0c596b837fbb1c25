package console

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEveryTranslatedPhraseIsInPackageAdmin(t *testing.T) {
	t.Parallel()
	names, _ := filepath.Glob("../*.go") // The pattern is valid.
	var source []byte
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, text...)
	}
	joined := regexp.MustCompile(`" ?\+\s+"`).ReplaceAllString(string(source), "")
	for pair := range slices.Chunk(errorPhrases, 2) {
		if !strings.Contains(joined, pair[0]) {
			t.Errorf("no error has the phrase %q", pair[0])
		}
	}
}
