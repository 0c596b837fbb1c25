package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// optionsFile lists all option fields, configuration keys, flags and metrics.
const optionsFile = "options.txt"

// The sections of options.txt.
const (
	optionFields = "option fields"
	configKeys   = "configuration keys"
	commandFlags = "flags"
	metricNames  = "metrics"
)

// entry is one option field, configuration key, flag or metric.
type entry struct {
	line string // how options.txt lists it
	word string // how a page names it
}

// checkOptions reports if options.txt is out of date, and each of its entries that no page names. It compares only
// the last part of a name, so a reviewer must still see that the page means this entry and says when to use it.
func checkOptions(dir string) ([]string, error) {
	code, pages, err := readTree(dir)
	if err != nil {
		return nil, err
	}
	sections, err := findEntries(code)
	if err != nil {
		return nil, err
	}
	findings, err := checkGenerated(dir, optionsFile, formatOptions(sections))
	if err != nil {
		return nil, err
	}
	named, err := namedWords(dir, pages)
	if err != nil {
		return nil, err
	}
	for _, section := range slices.Sorted(maps.Keys(sections)) {
		for _, e := range sections[section] {
			if !named[e.word] {
				findings = append(findings, "no page names "+e.line+": say in docs when to use it, or delete it")
			}
		}
	}
	return findings, nil
}

func writeOptions(dir string) error {
	code, _, err := readTree(dir)
	if err != nil {
		return err
	}
	sections, err := findEntries(code)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, optionsFile), []byte(formatOptions(sections)), 0o644)
}

func formatOptions(sections map[string][]entry) string {
	var b strings.Builder
	b.WriteString("# Written by: go run ./scripts/gate -write\n")
	for _, section := range []string{optionFields, configKeys, commandFlags, metricNames} {
		fmt.Fprintf(&b, "\n# %d %s\n", len(sections[section]), section)
		for _, e := range sections[section] {
			b.WriteString(e.line + "\n")
		}
	}
	return b.String()
}

// findEntries returns the sorted entries of each section. It reads the source, so that nothing has to be compiled.
func findEntries(code map[string]string) (map[string][]entry, error) {
	sections := map[string][]entry{configKeys: keysIn(code[settingsFile])}
	for file, text := range code {
		if strings.HasSuffix(file, "_test.go") || strings.HasPrefix(file, "sample/") || strings.HasPrefix(file, "scripts/") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		if !strings.Contains("/"+file, "/internal/") {
			sections[optionFields] = append(sections[optionFields], fieldsIn(parsed)...)
		}
		sections[commandFlags] = append(sections[commandFlags], flagsIn(file, parsed)...)
		sections[metricNames] = append(sections[metricNames], metricsIn(text)...)
	}
	for section, entries := range sections {
		slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(a.line, b.line) })
		sections[section] = slices.Compact(entries)
	}
	return sections, nil
}

// optionsType matches the exported structs whose fields are options.
var optionsType = regexp.MustCompile(`\.([A-Z]\w*)?Options$|^dedup\.Policy$|^key\.Topic$`)

func fieldsIn(file *ast.File) (entries []entry) {
	for node := range ast.Preorder(file) {
		spec, isType := node.(*ast.TypeSpec)
		if !isType {
			continue
		}
		typeName := file.Name.Name + "." + spec.Name.Name
		definition, isStruct := spec.Type.(*ast.StructType)
		if !isStruct || !optionsType.MatchString(typeName) {
			continue
		}
		for _, field := range definition.Fields.List {
			for _, name := range field.Names {
				if name.IsExported() {
					entries = append(entries, entry{line: typeName + "." + name.Name, word: name.Name})
				}
			}
		}
	}
	return entries
}

// keysIn reads the table in the package comment of config. The tests of that package compare it with the code.
func keysIn(text string) (entries []entry) {
	for _, row := range settingRow.FindAllStringSubmatch(text, -1) {
		if key := row[1]; key != "key" { // "key" is the heading
			entries = append(entries, entry{line: key, word: key[strings.LastIndex(key, ".")+1:]})
		}
	}
	return entries
}

var (
	// flagMethod matches the methods of flag.FlagSet and pflag.FlagSet that define a flag.
	flagMethod = regexp.MustCompile(`\.(\w*Var|(Bool)?Func|Count|(String|Bool|Duration|Int|Uint|Float)\w*)P?$`)
	flagName   = regexp.MustCompile(`^"([a-z][a-z0-9-]*)"$`)
)

// flagsIn lists each flag with the file that defines it, because one name can mean different things in two subcommands.
func flagsIn(name string, file *ast.File) (entries []entry) {
	for node := range ast.Preorder(file) {
		call, isCall := node.(*ast.CallExpr)
		if !isCall || len(call.Args) < 3 || !flagMethod.MatchString(types.ExprString(call.Fun)) {
			continue
		}
		for _, arg := range call.Args[:2] { // The name comes first, or after the variable.
			if match := flagName.FindStringSubmatch(types.ExprString(arg)); match != nil {
				entries = append(entries, entry{line: name + " --" + match[1], word: "-" + match[1]})
				break
			}
		}
	}
	return entries
}

// metricDefinition matches the literal of a gauge, counter or histogram.
var metricDefinition = regexp.MustCompile(`\bName:\s+"(\w+)",\s+(Help|Value):`)

func metricsIn(text string) (entries []entry) {
	for _, match := range metricDefinition.FindAllStringSubmatch(text, -1) {
		name := "dedup_" + match[1]
		entries = append(entries, entry{line: name, word: name})
	}
	return entries
}

var (
	codeSpan = regexp.MustCompile("(?s)```.*?```|`[^`]+`")
	codeWord = regexp.MustCompile(`-\w[\w-]*|\w+`)

	// queriedMetric matches a metric in a query. Its first group leaves out the suffix of a histogram.
	queriedMetric = regexp.MustCompile(`(dedup_\w+?)(_seconds_bucket)?\b`)
)

// namedWords returns the words that the English pages write as code outside generated tables, and the metrics that
// the alerts and the dashboard use.
func namedWords(dir string, pages map[string]string) (map[string]bool, error) {
	named := map[string]bool{}
	for page, text := range pages {
		isForUsers := page == "README.md" || path.Dir(page) == "docs"
		if !isForUsers || strings.HasSuffix(page, ".zh.md") {
			continue
		}
		for _, span := range codeSpan.FindAllString(generated.ReplaceAllString(text, ""), -1) {
			for _, word := range codeWord.FindAllString(span, -1) {
				named[word] = true
			}
		}
	}
	for _, file := range []string{"metrics/alerts.yml", "metrics/dashboard.json"} {
		text, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			return nil, err
		}
		for _, match := range queriedMetric.FindAllStringSubmatch(string(text), -1) {
			named[match[1]] = true
		}
	}
	return named, nil
}
