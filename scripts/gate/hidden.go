package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"slices"
	"strings"
)

const modulePrefix = "github.com/rocketmq-dedup/rocketmq-dedup-go/"

// iterSource stands in for package iter, whose type arguments would otherwise be lost.
const iterSource = "package iter; type Seq[V any] func(V); type Seq2[K, V any] func(K, V)"

// checkHiddenTypes reports the exported names, fields and methods that expose a type that users cannot refer to,
// because it is unexported or belongs to an internal package.
func checkHiddenTypes(dir string) ([]string, error) {
	packages, err := publicPackages(dir)
	if err != nil {
		return nil, err
	}
	var findings []string
	for folder, pkg := range packages {
		for _, o := range exportedObjects(pkg) {
			for _, hidden := range hiddenTypes(declaredTypes(o)) {
				const format = "%s.%s exposes %s, which is unexported or internal"
				findings = append(findings, fmt.Sprintf(format, folder, o.Name(), hidden))
			}
		}
	}
	slices.Sort(findings)
	return slices.Compact(findings), nil
}

// sourceImporter type-checks the declarations of our packages. It leaves out all other packages, so that they need
// not be compiled, and therefore ignores type errors.
type sourceImporter struct {
	code      map[string]string // the text of each Go file
	positions *token.FileSet
	checked   map[string]*types.Package
}

func (s sourceImporter) Import(importPath string) (*types.Package, error) {
	if pkg := s.checked[importPath]; pkg != nil {
		return pkg, nil
	}
	var files []*ast.File
	for _, file := range slices.Sorted(maps.Keys(s.code)) {
		if path.Dir(file) != strings.TrimPrefix(importPath, modulePrefix) || strings.HasSuffix(file, "_test.go") {
			continue
		}
		parsed, err := parser.ParseFile(s.positions, file, s.code[file], parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, parsed)
	}
	config := types.Config{Importer: s, IgnoreFuncBodies: true, Error: func(error) {}}
	s.checked[importPath], _ = config.Check(importPath, s.positions, files, nil)
	return s.checked[importPath], nil
}

// declaredTypes returns the types that a top-level declaration consists of.
func declaredTypes(o types.Object) []types.Type {
	if _, isType := o.(*types.TypeName); isType {
		return definition(o.Type())
	}
	return []types.Type{o.Type()}
}

// definition returns the type that t is defined as, and the signatures of its exported methods.
func definition(t types.Type) []types.Type {
	switch t := t.(type) {
	case *types.Alias:
		return []types.Type{t.Rhs()}
	case *types.Pointer:
		return definition(t.Elem())
	case *types.Named:
		return append(exportedSignatures(slices.Collect(t.Methods())), t.Underlying())
	}
	return nil
}

// hiddenTypes returns the names of the unexported and internal types that occur in the given types.
func hiddenTypes(all []types.Type) (names []string) {
	for _, t := range all {
		if named, ok := t.(*types.Named); ok && isHidden(named.Obj()) {
			names = append(names, named.Obj().Pkg().Name()+"."+named.Obj().Name())
		}
		names = append(names, hiddenTypes(components(t))...)
	}
	return names
}

func isHidden(o *types.TypeName) bool {
	return o.Pkg() != nil && (!o.Exported() || strings.Contains(o.Pkg().Path(), "/internal/"))
}

// components returns the types that users see in t. It does not look into a named type, which is checked where it is
// declared.
func components(t types.Type) (all []types.Type) {
	switch t := t.(type) {
	case *types.Alias:
		return []types.Type{t.Rhs()}
	case *types.Named:
		return slices.Collect(t.TypeArgs().Types())
	case *types.Map:
		return []types.Type{t.Key(), t.Elem()}
	case interface{ Elem() types.Type }: // a pointer, slice, array or channel
		return []types.Type{t.Elem()}
	case *types.Signature:
		return []types.Type{t.Params(), t.Results()}
	case *types.Interface:
		return exportedSignatures(slices.Collect(t.Methods()))
	case *types.Tuple:
		for v := range t.Variables() {
			all = append(all, v.Type())
		}
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() {
				all = append(all, field.Type())
			} else if field.Embedded() { // Its exported fields and methods are promoted.
				all = append(all, definition(types.Unalias(field.Type()))...)
			}
		}
	}
	return all
}

func exportedSignatures(methods []*types.Func) (all []types.Type) {
	for _, m := range methods {
		if m.Exported() {
			all = append(all, m.Type())
		}
	}
	return all
}
