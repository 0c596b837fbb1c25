package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// tree writes files, given by name and content, to a new folder and returns its path.
func tree(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range files {
		write(name, text)
	}
	return dir
}

func findings(t *testing.T, c func(string) ([]string, error), dir string) []string {
	t.Helper()
	found, err := c(dir)
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestExportedNamesListMatchesCode(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"a/b/b.go":        "package b\n\nconst C, c = 1, 2\n\ntype T struct{ Field int }\n\nfunc (T) Method() {}\n",
		"a/b/b_unix.go":   "package b\n\nfunc F() {}\n",
		"a/b/b_other.go":  "package b\n\nfunc F() {}\n",
		"a/b/b_test.go":   "package b\n\nvar InTest int\n",
		"internal/i/i.go": "package i\n\nvar Internal int\n",
		"test/kit/kit.go": "package kit\n\nvar NeverReleased int\n",
		"cmd/main.go":     "package main\n\nvar InMain int\n",
		"admin/admin.go":  "package admin\n\ntype Admin struct{}\n",
		apiFile:           "",
	})
	want := []string{apiFile + " is out of date; run: go run ./scripts/gate -write"}
	if got := findings(t, checkAPI, dir); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if err := writeAPI(dir); err != nil {
		t.Fatal(err)
	}
	if got := findings(t, checkAPI, dir); len(got) > 0 {
		t.Errorf("after writing: got %q, want no findings", got)
	}
	const list = "-write\n\npackage a/b\nb.C\nb.F\nb.T\nb.T.Method\n\npackage admin\nadmin.Admin\n"
	if got, err := os.ReadFile(filepath.Join(dir, apiFile)); !strings.HasSuffix(string(got), list) {
		t.Errorf("got %q, %v; want it to end with %q", got, err, list)
	}
}

func TestPagesReferToExistingTestsFilesAndHeadings(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"a.go":        "package a // See docs/a.md, docs/a.md#one and docs/gone.md.\n",
		"alerts.yml":  "url: https://x.org/blob/main/docs/a.md#two\n",
		"docs/a.md":   "# One\n",
		"a_test.go":   "package a\n\nfunc TestThere(t *T) {}\n",
		"README.md":   "# The `top`, 顶\n`TestThere` and `TestGone`, [a](a.go#L3), [b](b.go), [web](https://x.org/y), [top](#the-top-顶)\n",
		"sub/PAGE.md": "`TestThere`, [up](../a.go), [a](a.go), [top](../README.md#top)\n",
	})
	want := []string{
		"README.md: links to b.go, which does not exist",
		"README.md: test TestGone does not exist",
		"a.go: cites docs/gone.md, which does not exist",
		"alerts.yml: cites docs/a.md#two, which does not exist",
		"sub/PAGE.md: links to a.go, which does not exist",
		"sub/PAGE.md: links to the heading #top of README.md, which does not exist",
	}
	if got := findings(t, checkLinks, dir); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestPagesForUsersAreCompiledShortAndTranslated(t *testing.T) {
	t.Parallel()
	const table = "| a |\n|---|\n| b |\n"
	dir := tree(t, map[string]string{
		"a.go":              "package a\n\nfunc a() {\n\tprintln(1) // one\n\tprintln(2)\n\tprintln(3)\n}\n",
		"README.md":         strings.Repeat("word ", 901),
		"docs/README.md":    "(code.md) (table.md) (ours.md)\n",
		"docs/zh/README.md": "(code.md) (table.md)\n",
		"README.zh.md":      "主题\n",
		"docs/code.md":      "```go\nprintln(1)\n…\nprintln(3)\n```\n```go\nprintln(1)\nprintln(3)\n```\n",
		"docs/zh/code.md":   "```go\nprintln(1) // 一\nprintln(2)\n```\n```go\nprintln(3)\n```\n",
		"docs/lonely.md":    "```go\n// a comment\nprintln(2)\n```\n",
		"docs/table.md":     "# T\n" + table,
		"docs/zh/table.md":  "# 表\n" + table + "| c |\n",
		"docs/ours.md":      "# T\n<!-- x:begin -->\n" + table + "<!-- x:end -->\n",
		"docs/zh/ours.md":   "# 表\n",
		"elsewhere/code.md": "```go\nnobody compiles this\n```\n",
	})
	want := []string{
		"README.zh.md says 主题: write Topic, Tag, Broker, NameServer, 死信 or 控制台",
		"docs/code.md: no Go file contains the code block starting with println(1)",
		"docs/README.md has no link to docs/lonely.md",
		"docs/lonely.md has no Chinese translation",
		`docs/table.md and its Chinese translation differ: nothing more there, "| c |" here`,
		"docs/zh/README.md has no link to docs/zh/ours.md",
		"README.md has 901 words; the limit is 900",
	}
	if got := findings(t, checkPages, dir); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestSettingsTableMatchesCode(t *testing.T) {
	t.Parallel()
	const (
		begin = "<!-- settings:begin -->\n"
		end   = "<!-- settings:end -->\n"
	)
	dir := tree(t, map[string]string{
		"config/doc.go": "// Package config is here.\n//\n//\tkey   default   meaning\n//\tname  required  who $1 is\n" +
			"//\ta.b   5s        one | two,\n//\t                or three\npackage config\n",
		"docs/README.md":    "(configuration.md)",
		"docs/zh/README.md": "(configuration.md)",
		settingsPage:        begin + end,
		settingsTwin:        begin + "| `a.b` | `1s` | 一 |\n" + end,
	})
	if err := writeSettings(dir); err != nil {
		t.Fatal(err)
	}
	_, pages, err := readTree(dir)
	if err != nil {
		t.Fatal(err)
	}
	want := begin + "| key | default | meaning |\n|---|---|---|\n| `name` | required | who $1 is |\n" +
		"\n## a\n\n| key | default | meaning |\n|---|---|---|\n| `a.b` | `5s` | one \\| two, or three |\n" + end
	if got := pages[settingsPage]; got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if got := pages[settingsTwin]; !strings.Contains(got, "| `name` | 必填 |  |\n") || !strings.Contains(got, "| `a.b` | `5s` | 一 |\n") {
		t.Errorf("got %q, want the default of today and the meaning of before", got)
	}
	if got := findings(t, checkPages, dir); !slices.Equal(got, []string{settingsTwin + ": add a Chinese description of name"}) {
		t.Errorf("got %q, want the setting without a Chinese meaning", got)
	}
	if err := os.WriteFile(filepath.Join(dir, settingsPage), []byte(begin+end), 0o644); err != nil {
		t.Fatal(err)
	}
	if got := findings(t, checkPages, dir); !slices.Contains(got, settingsPage+" is out of date; run: go run ./scripts/gate -write") {
		t.Errorf("got %q, want the page that is out of date", got)
	}
}
