package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	testFunc    = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	testName    = regexp.MustCompile("`(Test\\w+)`")
	localLink   = regexp.MustCompile(`\]\(([^)#:\s]*)(?:#([^)\s]*))?\)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// checkLinks reports the tests, files and headings that a Markdown file cites but that do not exist.
func checkLinks(dir string) ([]string, error) {
	code, pages, err := readTree(dir)
	if err != nil {
		return nil, err
	}
	tests := map[string]bool{}
	for _, text := range code {
		for _, f := range testFunc.FindAllStringSubmatch(text, -1) {
			tests[f[1]] = true
		}
	}
	var findings []string
	for page, text := range pages {
		report := func(format string, args ...any) {
			findings = append(findings, page+": "+fmt.Sprintf(format, args...))
		}
		for _, name := range testName.FindAllStringSubmatch(text, -1) {
			if !tests[name[1]] {
				report("there is no test %s", name[1])
			}
		}
		for _, link := range localLink.FindAllStringSubmatch(text, -1) {
			target := path.Join(path.Dir(page), link[1])
			if link[1] == "" {
				target = page
			}
			if _, err := os.Stat(filepath.Join(dir, target)); err != nil {
				report("links to %s, which is not there", link[1])
			} else if link[2] != "" && pages[target] != "" && !hasHeading(pages[target], link[2]) {
				report("links to the heading #%s of %s, which is not there", link[2], target)
			}
		}
	}
	slices.Sort(findings)
	return slices.Compact(findings), nil
}

// hasHeading reports whether GitHub gives a heading of the page this anchor.
func hasHeading(page, anchor string) bool {
	return slices.ContainsFunc(heading.FindAllStringSubmatch(page, -1), func(h []string) bool {
		return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-") == anchor
	})
}

// readTree returns the contents of the Go files and of the Markdown files below dir, keyed by relative path.
// It skips hidden folders, such as .git and .services.
func readTree(dir string) (code, pages map[string]string, err error) {
	code = map[string]string{}
	pages = map[string]string{}
	err = filepath.WalkDir(dir, func(file string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && file != dir && strings.HasPrefix(d.Name(), ".") {
			return filepath.SkipDir
		}
		files := map[string]map[string]string{".go": code, ".md": pages}[filepath.Ext(file)]
		if err != nil || d.IsDir() || files == nil {
			return err
		}
		text, err := os.ReadFile(file)
		name := strings.TrimPrefix(filepath.ToSlash(file), filepath.ToSlash(dir)+"/")
		files[name] = string(text)
		return err
	})
	return code, pages, err
}
