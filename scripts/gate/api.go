package main

import (
	"fmt"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const apiFile = "scripts/gate/api.txt"

// checkAPI reports a finding if api.txt is out of date.
func checkAPI(dir string) ([]string, error) {
	api, err := publicPackages(dir)
	if err != nil {
		return nil, err
	}
	return checkGenerated(dir, apiFile, formatAPI(api))
}

// checkGenerated reports a finding if a generated file differs from what -write would produce.
func checkGenerated(dir, file, want string) ([]string, error) {
	got, err := os.ReadFile(filepath.Join(dir, file))
	if err != nil || string(got) == want {
		return nil, err
	}
	return []string{file + " is out of date; run: go run ./scripts/gate -write"}, nil
}

func writeAPI(dir string) error {
	api, err := publicPackages(dir)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, apiFile), []byte(formatAPI(api)), 0o644)
}

// publicPackages type-checks the packages that users can import, in any module, and returns them by folder. Build
// constraints are ignored, so the result is the same on every system.
func publicPackages(dir string) (map[string]*types.Package, error) {
	code, _, err := readTree(dir)
	if err != nil {
		return nil, err
	}
	files := slices.Collect(maps.Keys(code))
	code["iter/iter.go"] = iterSource
	sources := sourceImporter{code, token.NewFileSet(), map[string]*types.Package{}}
	packages := map[string]*types.Package{}
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") || strings.Contains("/"+file, "/internal/") {
			continue
		}
		if strings.HasPrefix(file, "sample/recipes/") || strings.HasPrefix(file, "test/") { // They are never released.
			continue
		}
		pkg, err := sources.Import(modulePrefix + path.Dir(file))
		if err != nil {
			return nil, err
		}
		if pkg.Name() != "main" {
			packages[path.Dir(file)] = pkg
		}
	}
	return packages, nil
}

// exportedObjects returns a package's exported top-level declarations, sorted by name.
func exportedObjects(pkg *types.Package) (all []types.Object) {
	for _, name := range pkg.Scope().Names() {
		if token.IsExported(name) {
			all = append(all, pkg.Scope().Lookup(name))
		}
	}
	return all
}

// exportedMethods returns the sorted names of the exported methods, including promoted ones, if o defines a type.
func exportedMethods(o types.Object) (names []string) {
	if name, ok := o.(*types.TypeName); !ok || name.IsAlias() {
		return nil
	}
	receiver := o.Type()
	if !types.IsInterface(receiver) {
		receiver = types.NewPointer(receiver)
	}
	for method := range types.NewMethodSet(receiver).Methods() {
		if method.Obj().Exported() {
			names = append(names, method.Obj().Name())
		}
	}
	return names
}

// formatAPI lists the exported names and methods by package.
func formatAPI(packages map[string]*types.Package) string {
	var b strings.Builder
	b.WriteString("# Written by: go run ./scripts/gate -write\n")
	for _, folder := range slices.Sorted(maps.Keys(packages)) {
		objects := exportedObjects(packages[folder])
		if len(objects) > 0 {
			fmt.Fprintf(&b, "\npackage %s\n", folder)
		}
		for _, o := range objects {
			fmt.Fprintf(&b, "%s.%s\n", path.Base(folder), o.Name())
			for _, method := range exportedMethods(o) {
				fmt.Fprintf(&b, "%s.%s.%s\n", path.Base(folder), o.Name(), method)
			}
		}
	}
	return b.String()
}
