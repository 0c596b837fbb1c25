package main

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

const (
	// maxWords limits the length of README.md, so that a first-time visitor reads it all.
	maxWords = 900

	// chineseFolder contains the translations of the pages in docs, under the same file names.
	chineseFolder = "docs/zh/"
)

// checkPages checks the user documentation: each Go code block also occurs in a Go file (and so compiles),
// README.md is short, the index links every page, each page has a Chinese translation of the same structure and with
// the usual terms, and the table of settings matches the code.
func checkPages(dir string) ([]string, error) {
	code, pages, err := readTree(dir)
	if err != nil {
		return nil, err
	}
	findings, err := checkSettings(dir, pages)
	if err != nil {
		return nil, err
	}
	for name, text := range code {
		code[name] = normalize(text)
	}
	for _, page := range slices.Sorted(maps.Keys(pages)) {
		inManual := strings.HasPrefix(page, "docs/")
		if !inManual && page != "README.md" && page != "README.zh.md" {
			continue
		}
		text := pages[page]
		for _, block := range goBlock.FindAllStringSubmatch(text, -1) {
			for part := range strings.SplitSeq(normalize(block[1]), "\n…\n") {
				if !occursIn(code, part) {
					first, _, _ := strings.Cut(strings.Trim(part, "\n"), "\n")
					findings = append(findings, page+": no Go file contains the code block starting with "+first)
				}
			}
		}
		index := path.Join(path.Dir(page), "README.md")
		if inManual && page != index && !strings.Contains(pages[index], "("+path.Base(page)) {
			findings = append(findings, index+" has no link to "+page)
		}
		if word := literalWord.FindString(text); word != "" {
			findings = append(findings, page+" says "+word+": write Topic, Tag, Broker, NameServer, 死信 or 控制台")
		}
		findings = append(findings, checkTranslation(page, pages)...)
	}
	if n := len(strings.Fields(pages["README.md"])); n > maxWords {
		findings = append(findings, fmt.Sprintf("README.md has %d words; the limit is %d", n, maxWords))
	}
	return findings, nil
}

var (
	goBlock   = regexp.MustCompile("(?s)```go\n(.*?)```")
	comment   = regexp.MustCompile(`(^|\s+)//.*`)
	generated = regexp.MustCompile(`(?s)<!-- (\S+):begin -->.*?<!-- \S+:end -->`)

	// literalWord matches word-for-word translations that Chinese engineers do not use for these things.
	literalWord = regexp.MustCompile(`主题|标签|消息代理|代理节点|名称服务器|搁置|网页`)
)

// checkTranslation compares an English page with its translation. It reports nothing for a Chinese page.
func checkTranslation(page string, pages map[string]string) []string {
	if page == "README.zh.md" || strings.HasPrefix(page, chineseFolder) {
		return nil
	}
	name := chineseFolder + path.Base(page)
	if page == "README.md" {
		name = "README.zh.md"
	}
	translation, exists := pages[name]
	if !exists {
		return []string{page + " has no Chinese translation"}
	}
	return differences(page, pages[page], translation)
}

// normalize removes comments, blank lines and indentation from Go code, so that a page may comment
// a code block differently than the Go file does.
func normalize(text string) string {
	var b strings.Builder
	b.WriteByte('\n')
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(comment.ReplaceAllString(strings.TrimSpace(line), "")); line != "" {
			b.WriteString(line + "\n")
		}
	}
	return b.String()
}

// occursIn reports whether one of the Go files contains these consecutive lines.
func occursIn(code map[string]string, part string) bool {
	part = "\n" + strings.Trim(part, "\n") + "\n"
	for _, text := range code {
		if strings.Contains(text, part) {
			return true
		}
	}
	return false
}

// differences reports the first heading, table row or code block in which a page and its translation differ
// in structure. Generated tables are ignored.
func differences(page, text, translation string) []string {
	a := structure(text)
	b := structure(translation)
	for i := range max(len(a), len(b)) {
		if i >= len(a) || i >= len(b) || a[i].kind != b[i].kind {
			return []string{fmt.Sprintf("%s and its Chinese translation differ: %s there, %s here", page, at(a, i), at(b, i))}
		}
	}
	return nil
}

// element is a line that gives a page its structure: a heading, a table row or a code fence.
type element struct{ kind, line string }

func at(elements []element, i int) string {
	if i >= len(elements) {
		return "nothing more"
	}
	return fmt.Sprintf("%q", elements[i].line)
}

func structure(text string) (elements []element) {
	inCode := false
	for line := range strings.Lines(generated.ReplaceAllString(text, "$1")) {
		line = strings.TrimSpace(line)
		kind := ""
		switch mark, _, _ := strings.Cut(line, " "); {
		case strings.HasPrefix(line, "```"):
			kind = line
			inCode = !inCode
		case inCode:
		case strings.HasPrefix(line, "|"):
			kind = "row"
		case strings.HasPrefix(line, "#"):
			kind = mark
		}
		if kind != "" {
			elements = append(elements, element{kind, line})
		}
	}
	return elements
}
