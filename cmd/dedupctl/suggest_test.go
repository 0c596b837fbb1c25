package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// riskyCommand matches a command line that can make an order run twice.
var riskyCommand = regexp.MustCompile(`dedupctl (forget |[a-z-]+ .*--(force|never-ran|lost)\b)`)

// The arguments of Tool.Suggest are whole words, so a risky flag could reach it only as a literal of its own.
func TestNoSuggestedCommandCanRepeatAnOrder(t *testing.T) {
	riskyWord := regexp.MustCompile(`^--(force|never-ran|lost)(=.*)?$`)
	visitSource(t, func(where token.Position, n ast.Node) {
		if text := literal(n); riskyWord.MatchString(text) || riskyCommand.MatchString(text) {
			t.Errorf("%v: got %q, want the plain command, whose error explains the flag", where, text)
		}
		call, ok := n.(*ast.CallExpr)
		inTool := strings.Contains(where.Filename, "cmd/dedupctl")
		if ok && inTool && len(call.Args) > 0 && literal(call.Args[0]) == "forget" {
			t.Errorf("%v: a function is called with the verb forget, so it may suggest that command", where)
		}
	})
	for _, lines := range examples {
		for _, line := range lines {
			if riskyCommand.MatchString("dedupctl "+line) && !strings.Contains(line, "--dry-run") {
				t.Errorf("the help has the example %q", line)
			}
		}
	}
}

func TestNoCodeBlockOfTheRunbookCanRepeatAnOrder(t *testing.T) {
	for _, name := range []string{"../../docs/runbook.md", "../../docs/zh/runbook.md"} {
		page, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, block := range regexp.MustCompile("(?s)```.*?```").FindAllString(string(page), -1) {
			if riskyCommand.MatchString(block) {
				t.Errorf("%s has the block\n%s", name, block)
			}
		}
	}
}

// visitSource calls visit for each node in the Go files of the tool and the library, except for their tests.
func visitSource(t *testing.T, visit func(token.Position, ast.Node)) {
	files := token.NewFileSet()
	for _, directory := range []string{"admin", "cmd", "config", "dedup", "internal", "listener", "store"} {
		err := filepath.WalkDir("../../"+directory, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for n := range ast.Preorder(file) {
				visit(files.Position(n.Pos()), n)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// literal returns the value of a string literal, or of a sum of them. It returns "" for any other node.
func literal(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(n.Value) // A number gives "".
		return text
	case *ast.BinaryExpr:
		return literal(n.X) + literal(n.Y)
	}
	return ""
}
