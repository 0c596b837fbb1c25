package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const (
	apiFile     = "api.txt"
	maxPackages = 30
	maxNames    = 440
)

// checkAPI reports if api.txt is out of date, or if there are too many public packages or exported names.
func checkAPI(dir string) ([]string, error) {
	api, err := exportedNames(dir)
	if err != nil {
		return nil, err
	}
	findings, err := checkGenerated(dir, apiFile, formatAPI(api))
	if err != nil {
		return nil, err
	}
	if len(api) > maxPackages {
		findings = append(findings, fmt.Sprintf("%d importable packages, want %d at most", len(api), maxPackages))
	}
	if n := countNames(api); n > maxNames {
		findings = append(findings, fmt.Sprintf("%d exported top-level names, want %d at most", n, maxNames))
	}
	return findings, nil
}

// checkGenerated reports if a generated file does not have the text that -write would give it.
func checkGenerated(dir, file, want string) ([]string, error) {
	got, err := os.ReadFile(filepath.Join(dir, file))
	if err != nil || string(got) == want {
		return nil, err
	}
	return []string{file + " is not up to date: go run ./scripts/gate -write"}, nil
}

func writeAPI(dir string) error {
	api, err := exportedNames(dir)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, apiFile), []byte(formatAPI(api)), 0o644)
}

// exportedNames maps the folder of each importable package, in any module, to its exported top-level names.
// Methods and fields are not listed. Build constraints are ignored, so the result is the same on every system.
func exportedNames(dir string) (map[string]map[string]bool, error) {
	code, _, err := readTree(dir)
	if err != nil {
		return nil, err
	}
	api := map[string]map[string]bool{}
	for file, text := range code {
		if strings.HasSuffix(file, "_test.go") || strings.Contains("/"+file, "/internal/") {
			continue
		}
		if strings.HasPrefix(file, "sample/recipes/") { // Users copy these files; their module is never released.
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, text, 0)
		if err != nil {
			return nil, err
		}
		if parsed.Name.Name == "main" {
			continue
		}
		folder := path.Dir(file)
		if api[folder] == nil {
			api[folder] = map[string]bool{}
		}
		//nolint:staticcheck // Scope is deprecated for resolving identifiers, but lists a file's declarations exactly.
		for name := range parsed.Scope.Objects {
			if ast.IsExported(name) {
				api[folder][name] = true
			}
		}
	}
	return api, nil
}

func countNames(api map[string]map[string]bool) (n int) {
	for _, names := range api {
		n += len(names)
	}
	return n
}

func formatAPI(api map[string]map[string]bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %d importable packages, %d exported top-level names.\n", len(api), countNames(api))
	b.WriteString("# Written by: go run ./scripts/gate -write\n")
	for _, folder := range slices.Sorted(maps.Keys(api)) {
		fmt.Fprintf(&b, "\npackage %s\n", folder)
		for _, name := range slices.Sorted(maps.Keys(api[folder])) {
			fmt.Fprintf(&b, "%s.%s\n", path.Base(folder), name)
		}
	}
	return b.String()
}
