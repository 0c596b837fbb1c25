package install_test

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// "go mod tidy" writes to go.sum what the imported packages need, and also what their tests need. A test that needs
// a SQL driver therefore belongs in the module test, which nobody imports.
func TestUsersGetNoDependencyThatTheyDoNotUse(t *testing.T) {
	t.Parallel()
	// Package config/open chooses the store at run time, and openkafka is used together with it.
	allowed := map[string][]string{
		"github.com/RoaringBitmap/roaring/v2": {"store/filter/bitmapfilter", "config/open", "config/openkafka"},
		"modernc.org/sqlite":                  nil,
		"github.com/go-sql-driver/mysql":      {"store/mysqlstore", "config/open", "config/openkafka"},
		"github.com/jackc/pgx/v5":             {"store/pgstore/pgxstore"},
		"github.com/lib/pq":                   nil,
	}
	deps := listPackages(t, `{{join .Deps " "}}`)
	testImports := listPackages(t, `{{join .TestImports " "}} {{join .XTestImports " "}}`)
	for line := range strings.Lines(string(readFile(t, "../../scripts/gate/api.txt"))) {
		folder, isPackage := strings.CutPrefix(strings.TrimSpace(line), "package ")
		if !isPackage {
			continue
		}
		neededBy := map[string]string{}
		for _, linked := range append(deps[root+"/"+folder], root+"/"+folder) {
			for _, imported := range append(testImports[linked], linked) {
				for _, needed := range append(deps[imported], imported) {
					neededBy[needed] = linked
				}
			}
		}
		for _, driver := range slices.Sorted(maps.Keys(allowed)) {
			cause, got := neededBy[driver]
			if want := slices.Contains(allowed[driver], folder); got != want {
				t.Errorf("users of %s get %s: got %v (through %q or its tests), want %v", folder, driver, got, cause, want)
			}
		}
	}
}

// A line in the go.mod of a library raises its users' versions, even if only a test needs it.
func TestOnlyPgxstoreRequiresAPostgreSQLDriver(t *testing.T) {
	t.Parallel()
	allowed := []string{"store/pgstore/pgxstore", "cmd/dedupctl", "sample"}
	driver := regexp.MustCompile(`github\.com/(jackc/|lib/pq)`)
	for _, folder := range slices.DeleteFunc(allModules(t), isUnreleased) {
		got := driver.Match(readFile(t, "../../"+folder+"/go.mod"))
		if want := slices.Contains(allowed, folder); got != want {
			t.Errorf("%s requires a driver: got %v, want %v", folder, got, want)
		}
	}
}

func TestNoLibraryRequiresTheDriverForSQLite(t *testing.T) {
	t.Parallel()
	allowed := []string{"cmd/dedupctl", "sample"}
	for _, folder := range slices.DeleteFunc(allModules(t), isUnreleased) {
		got := strings.Contains(string(readFile(t, "../../"+folder+"/go.mod")), "modernc.org/")
		if want := slices.Contains(allowed, folder); got != want {
			t.Errorf("%s requires the driver: got %v, want %v", folder, got, want)
		}
	}
}

// The demo and the quick tier build in go.work, so they download what any of its modules requires.
func TestNoModuleOfTheWorkspaceNeedsTheGRPCSDK(t *testing.T) {
	t.Parallel()
	unwanted := []string{"github.com/apache/rocketmq-clients"}
	for _, folder := range outsideModules(t) {
		unwanted = append(unwanted, root+"/"+folder)
	}
	for _, folder := range workspaceModules(t) {
		for _, name := range []string{"go.mod", "go.sum"} {
			text := string(readFile(t, filepath.Join("../..", folder, name)))
			for _, module := range unwanted {
				if strings.Contains(text, module) {
					t.Errorf("%s/%s names %s, want it only outside go.work", folder, name, module)
				}
			}
		}
	}
}

// The scripts would not lint, tidy or release a module that is in neither list.
func TestEveryModuleIsInGoWorkOrInWorkspacesTxt(t *testing.T) {
	t.Parallel()
	var got []string
	err := fs.WalkDir(os.DirFS("../.."), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case d.IsDir() && (name == "bin" || strings.HasPrefix(d.Name(), ".")):
			return fs.SkipDir
		case d.Name() == "go.mod":
			got = append(got, path.Dir(name))
		}
		return nil
	})
	slices.Sort(got)
	if want := slices.Sorted(slices.Values(allModules(t))); err != nil || !slices.Equal(got, want) {
		t.Errorf("got the modules %q, %v; want %q", got, err, want)
	}
}

// listPackages returns, for each of our packages, the words that a template of "go list" prints.
func listPackages(t *testing.T, template string) map[string][]string {
	t.Helper()
	packages := map[string][]string{}
	for line := range strings.Lines(goCommand(t, ".", nil, "list", "-f", "{{.ImportPath}} "+template, "work")) {
		words := strings.Fields(line)
		packages[words[0]] = words[1:]
	}
	return packages
}
