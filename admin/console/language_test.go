package console

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// visitNodes calls visit for each node of the Go files below some directories, except for tests and this package.
func visitNodes(t *testing.T, directories []string, visit func(file string, n ast.Node)) {
	t.Helper()
	for _, directory := range directories {
		err := filepath.WalkDir("../../"+directory, func(name string, _ fs.DirEntry, err error) error {
			skipped := strings.HasSuffix(name, "_test.go") || filepath.Base(filepath.Dir(name)) == "console"
			if err != nil || skipped || filepath.Ext(name) != ".go" {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
			if err != nil {
				return err
			}
			ast.Inspect(file, func(n ast.Node) bool {
				visit(filepath.Base(name), n)
				return true
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// textOf returns the value of a string literal, or of a sum of them. It returns "" for any other node.
func textOf(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(n.Value) // A number gives "".
		return text
	case *ast.BinaryExpr:
		return textOf(n.X) + textOf(n.Y)
	}
	return ""
}

// textsIn returns the string literals below a node, with sums joined.
func textsIn(n ast.Node) (texts []string) {
	ast.Inspect(n, func(n ast.Node) bool {
		text := textOf(n)
		if text != "" {
			texts = append(texts, text)
		}
		return text == ""
	})
	return texts
}

// nameOf returns the last name in an expression such as dedup.WithClass.
func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// A command from the page would not work when pasted, because visitors must not see the addresses of the servers.
func TestNoPageNamesACommand(t *testing.T) {
	t.Parallel()
	command := regexp.MustCompile(`dedupctl |(use|add|raise|increase) --`)
	names, _ := fs.Glob(files, "pages/*") // The pattern is valid.
	for _, name := range names {
		if page, _ := files.ReadFile(name); command.Match(page) {
			t.Errorf("%s names a command", name)
		}
	}
}

// The test reads the library's source, so that it fails for a text that is added there.
func TestEveryClassReasonAndStatusIsTranslated(t *testing.T) {
	t.Parallel()
	found := map[string][]string{} // by kind
	constants := map[string]string{}
	var classArguments []ast.Expr
	visitNodes(t, []string{"dedup", "internal/consumer", "internal/status", "internal/tool/ops", "listener"}, func(_ string, n ast.Node) {
		switch n := n.(type) {
		case *ast.ValueSpec:
			name := n.Names[0].Name
			if len(n.Values) == 0 || textOf(n.Values[0]) == "" {
				return
			}
			constants[name] = textOf(n.Values[0])
			switch {
			case strings.HasPrefix(name, "Class"):
				found["class constant"] = append(found["class constant"], constants[name])
			case strings.HasPrefix(name, "Why"):
				found["reason"] = append(found["reason"], constants[name])
			case nameOf(n.Type) == "Status":
				found["status"] = append(found["status"], constants[name])
			}
		case *ast.CallExpr:
			if nameOf(n.Fun) == "WithClass" {
				classArguments = append(classArguments, n.Args[0])
			}
		case *ast.FuncDecl:
			switch name := n.Name.Name; {
			case name == "Steps":
				found[name] = append(found[name], textsIn(n)...)
			case name == "ClassOf", strings.HasSuffix(name, "Class"):
				found["class result"] = append(found["class result"], returnedTexts(n)...)
			}
		}
	})
	for _, argument := range classArguments {
		found["class argument"] = append(found["class argument"], textOf(argument)+constants[nameOf(argument)])
	}
	for _, kind := range []string{
		"class constant", "class result", "class argument", "reason", "status", "Steps",
	} {
		if len(found[kind]) < 3 {
			t.Errorf("got only %q for the kind %q: adapt this test to the source", found[kind], kind)
		}
		for _, text := range found[kind] {
			translated := chinese.word(text)
			if strings.HasPrefix(kind, "class") {
				translated = chinese.class(text)
			}
			if translated == text {
				t.Errorf("%s %q has no translation", kind, text)
			}
		}
	}
}

// returnedTexts returns the string literals that a function returns.
func returnedTexts(function ast.Node) (texts []string) {
	ast.Inspect(function, func(n ast.Node) bool {
		if r, ok := n.(*ast.ReturnStmt); ok && len(r.Results) == 1 && textOf(r.Results[0]) != "" {
			texts = append(texts, textOf(r.Results[0]))
		}
		return true
	})
	return texts
}
