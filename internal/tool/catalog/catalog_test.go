package catalog_test

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
)

// problems cannot be compared, like config.Problems.
type problems []string

func (p problems) Error() string { return strings.Join(p, "\n") }

func TestEachReaderGetsItsOwnWords(t *testing.T) {
	t.Parallel()
	tool := catalog.ToolWith(func(verb string) string { return "dedupctl " + verb + " --group billing" })
	const noMembers = "the group $2 has no members: start a consumer"
	const foreign = "it is already done; see dedupctl stuck, $1 and ${dedupctl ls}"
	for _, c := range []struct {
		name                           string
		err                            error
		caller, tool, english, chinese string
	}{
		{
			"a flag, a field or a button", catalog.And.With(catalog.AlreadyDone, catalog.NeedsForce),
			"it is already done; this requires Change.Force", "it is already done; this requires --force",
			"it is already done; this requires “Force”", "它已经完成；需要选择“强制执行”",
		},
		{
			"a command", catalog.WaitForOwner.With("busy", "k"),
			"busy: wait for it; to see the holder, look up k",
			"busy: wait for it; to see who holds the key: dedupctl get --group billing k",
			"busy: wait for it; to see the holder, look up k", "busy：请等待；要查看持有者，请查询 k",
		},
		{
			"codes inside other errors",
			fmt.Errorf("a: %w", errors.Join(fmt.Errorf("%w: %w", inspect.ErrIncomplete, problems{"b"}), catalog.NeedsForce)),
			"a: some messages could not be searched: b\nthis requires Change.Force",
			"a: some messages could not be searched: b\nthis requires --force",
			"a: some messages could not be searched: b\nthis requires “Force”", "a: 部分数据无法读取: b\n需要选择“强制执行”",
		},
		{
			"a server's error and a user's text stay as they are", catalog.Detail.With(foreign, errors.New(foreign)),
			foreign + ": " + foreign, foreign + ": " + foreign, foreign + ": " + foreign, foreign + "：" + foreign,
		},
		{
			"a listener's rejection", contract.GroupError{Reason: contract.NoMembers, Group: "$2"},
			noMembers, noMembers, noMembers, "消费者组 $2 没有在线的消费者：请启动一个",
		},
		{"no error", catalog.And.Join(nil, nil), "", "", "", ""},
	} {
		got := []string{catalog.Go.Text(c.err), tool.Text(c.err), catalog.English.Text(c.err), catalog.Chinese.Text(c.err)}
		if want := []string{c.caller, c.tool, c.english, c.chinese}; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", c.name, got, want)
		}
	}
}

func TestAnErrorWrapsItsCodeAndItsCausesButNotAQuote(t *testing.T) {
	t.Parallel()
	cause := errors.New("cause")
	for _, c := range []struct {
		err, target error
		want        bool
	}{
		{catalog.Locked.With("30s"), catalog.Locked, true},
		{catalog.Locked.With("30s"), catalog.Changed, true},
		{catalog.Changed, catalog.Locked, false},
		{catalog.Unchanged.With(cause), cause, true},
		{catalog.Unchanged.With(catalog.Quoted{Err: cause}), cause, false},
	} {
		if got := errors.Is(c.err, c.target); got != c.want {
			t.Errorf("errors.Is(%q, %q): got %v, want %v", c.err, c.target, got, c.want)
		}
	}
}

// visit calls do for each node of the Go files below some directories of the repository, except for tests.
func visit(t *testing.T, directories []string, do func(token.Position, ast.Node) (children bool)) {
	t.Helper()
	files := token.NewFileSet()
	for _, directory := range directories {
		err := filepath.WalkDir("../../../"+directory, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
			if err == nil {
				ast.Inspect(file, func(n ast.Node) bool { return n != nil && do(files.Position(n.Pos()), n) })
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// valueOf returns the value of a string literal, or of a sum of them. It returns "?" for any other expression.
func valueOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value) // A number gives "".
		return text
	case *ast.BinaryExpr:
		return valueOf(e.X) + valueOf(e.Y)
	}
	return "?"
}

// fieldsOf returns the fields of a struct literal, or of its address.
func fieldsOf(n ast.Node) map[string]string {
	if address, ok := n.(*ast.UnaryExpr); ok {
		n = address.X
	}
	fields := map[string]string{}
	if literal, ok := n.(*ast.CompositeLit); ok {
		for _, element := range literal.Elts {
			if pair, ok := element.(*ast.KeyValueExpr); ok {
				fields[fmt.Sprint(pair.Key)] = valueOf(pair.Value)
			}
		}
	}
	return fields
}

// selected returns Name for the expression pkg.Name, and "" for any other node.
func selected(n ast.Node, pkg string) string {
	if s, ok := n.(*ast.SelectorExpr); ok && fmt.Sprint(s.X) == pkg {
		return s.Sel.Name
	}
	return ""
}

// argumentsOf returns the numbers of the arguments that a text shows, such as "123".
func argumentsOf(text string) string {
	numbers := regexp.MustCompile(`\$\d`).FindAllString(text, -1)
	slices.Sort(numbers)
	return strings.ReplaceAll(strings.Join(slices.Compact(numbers), ""), "$", "")
}

// The tests below read the source, so that they cover each code that is added.
func TestEveryCodeHasAllItsTexts(t *testing.T) {
	t.Parallel()
	var (
		placeholder = regexp.MustCompile(`\$\d|\$\{dedupctl (get|ls|stuck|audit)\}`)
		flag        = regexp.MustCompile(`--\w`)
		command     = regexp.MustCompile(`dedupctl (get|ls|stuck|stats|doctor|audit|replay|dismiss|release|dead-|mark-|forget)`)
		goName      = regexp.MustCompile(`Change\.[A-Z]|\b(Unblock|MarkDone)\b`)
		words       = regexp.MustCompile(`[a-z]+ [a-z]+`)
		chinese     = regexp.MustCompile(`\p{Han}`)
	)
	var count int
	visit(t, []string{"internal/tool/catalog"}, func(where token.Position, n ast.Node) bool {
		f := fieldsOf(n)
		if f["en"]+f["tool"]+f["ui"]+f["zh"] == "" {
			return true
		}
		count++
		english := cmp.Or(f["en"], f["tool"])
		check := func(ok bool, want string) {
			if !ok {
				t.Errorf("%v: got %q, want %s", where, f, want)
			}
		}
		check(english != "" && f["zh"] != "", "an English and a Chinese text")
		check(chinese.MatchString(f["zh"]) || !words.MatchString(english), "a translation")
		check(!words.MatchString(f["zh"]), "no English in the Chinese text")
		check(strings.HasPrefix("123456789", argumentsOf(english)), "arguments that are numbered from 1")
		for _, reader := range []string{"en", "tool", "ui", "zh"} {
			text := f[reader]
			plain := placeholder.ReplaceAllString(text, "")
			check(text == "" || english == "?" || argumentsOf(text) == argumentsOf(english), "the same arguments in all texts")
			check(!strings.Contains(plain, "$") && !command.MatchString(plain), "each command as in ${dedupctl ls}")
			check(reader == "tool" || !command.MatchString(text), "commands only in the tool's text")
			likeTool := reader == "zh" && (f["setup"] != "" || f["en"] == "")
			check(reader == "tool" || likeTool || !flag.MatchString(text), "flags only in the tool's text")
		}
		check(!goName.MatchString(f["en"]) || (f["tool"] != "" && f["ui"] != ""), "Go names only for Go callers")
		check(!goName.MatchString(f["ui"]+f["zh"]), "no Go names on a page")
		return false
	})
	if count < 200 {
		t.Errorf("got only %d codes: adapt this test to the source", count)
	}
}

func TestEveryCodeIsUsedWithItsArguments(t *testing.T) {
	t.Parallel()
	arguments := map[string]int{}
	onlyInTool := map[string]bool{}
	used := map[string]bool{}
	visit(t, []string{"internal/tool/catalog"}, func(_ token.Position, n ast.Node) bool {
		if spec, ok := n.(*ast.ValueSpec); ok && len(spec.Values) == 1 && spec.Names[0].IsExported() {
			if f := fieldsOf(spec.Values[0]); f["zh"] != "" {
				arguments[spec.Names[0].Name] = len(argumentsOf(f["zh"]))
				onlyInTool[spec.Names[0].Name] = f["en"] == ""
			}
		}
		return true
	})
	checked := map[ast.Node]bool{}
	use := func(where token.Position, code ast.Node, got int) {
		name := selected(code, "catalog")
		if want, isCode := arguments[name]; isCode && !checked[code] && got != want {
			t.Errorf("%v: %s has %d arguments, want %d", where, name, got, want)
		}
		if onlyInTool[name] && !strings.Contains(where.Filename, "cmd/dedupctl") {
			t.Errorf("%v: %s needs a text for Go callers", where, name)
		}
		used[name] = true
		checked[code] = true
	}
	visit(t, []string{"admin", "cmd", "internal/tool"}, func(where token.Position, n ast.Node) bool {
		use(where, n, 0)
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		switch method, _ := call.Fun.(*ast.SelectorExpr); {
		case method == nil:
		case method.Sel.Name == "With":
			use(where, method.X, len(call.Args))
		case method.Sel.Name == "Join":
			use(where, method.X, 2)
		case selected(method, "errors") == "Is":
			checked[call.Args[1]] = true
		}
		return true
	})
	for name := range arguments {
		if !used[name] {
			t.Errorf("%s is not used", name)
		}
	}
}

func TestTheOperationsAndTheWebUICreateNoErrorWithoutACode(t *testing.T) {
	t.Parallel()
	neverShown := []string{"admin: %w", "the key is free"}
	visit(t, []string{"admin", "internal/tool/consumers", "internal/tool/ops"}, func(where token.Position, n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		creates := ok && (selected(call.Fun, "errors") == "New" || selected(call.Fun, "fmt") == "Errorf")
		if creates && !slices.Contains(neverShown, valueOf(call.Args[0])) {
			t.Errorf("%v: add a code for %q to the catalog", where, valueOf(call.Args[0]))
		}
		return true
	})
}
