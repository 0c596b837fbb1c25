//go:build unix

package main_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	library = "github.com/rocketmq-dedup/rocketmq-dedup-go"
	clone   = "rocketmq-dedup-go"
)

// A shell goes on after a command has failed, for example after mkdir has found its folder. The lines behind it must
// then still edit the reader's go.mod, and never that of the library.
func TestRepeatingThePagesLeavesTheLibraryUntouched(t *testing.T) {
	type visit struct{ page, folder string } // a page, followed in a new terminal that starts in this folder
	goMod := readFile(t, "../../go.mod")
	for readme, tutorial := range map[string]string{"../../README.md": englishPage, "../../README.zh.md": chinesePage} {
		for name, visits := range map[string][]visit{
			"the README first":        {{readme, "."}, {tutorial, "."}},
			"the README last":         {{tutorial, "."}, {readme, "."}},
			"each page twice":         {{readme, "."}, {readme, "."}, {tutorial, "."}, {tutorial, "."}},
			"again inside the clone":  {{readme, "."}, {tutorial, "."}, {readme, clone}, {tutorial, clone}},
			"again inside the module": {{readme, "."}, {tutorial, "shop"}, {tutorial, "."}, {readme, "billing"}},
		} {
			t.Run(filepath.Base(readme)+"/"+name, func(t *testing.T) {
				dir := t.TempDir()
				for _, v := range visits {
					createModule(t, v.page, filepath.Join(dir, v.folder), goMod)
				}
				for _, pattern := range []string{clone, "*/" + clone} {
					files, err := filepath.Glob(filepath.Join(dir, pattern, "go.mod"))
					check(t, err)
					for _, file := range files {
						if readFile(t, file) != goMod {
							t.Errorf("the commands have changed %s", file)
						}
					}
				}
				for _, module := range []string{"shop", "billing"} {
					got := readFile(t, filepath.Join(dir, module, "go.mod"))
					if want := "replace " + library + " => ../" + clone; !strings.Contains(got, want) {
						t.Errorf("%s/go.mod: got\n%s\nwant the line %s", module, got, want)
					}
				}
			})
		}
	}
}

// createModule pastes the commands that precede a page's program into a shell. It leaves out those that compile or
// start something. Its clone has only the file go.mod, and a reader who is inside the clone does not clone again.
func createModule(t *testing.T, page, dir, goMod string) {
	t.Helper()
	script := `git() { mkdir ` + clone + ` && printf %s "$GO_MOD" >` + clone + "/go.mod; }\n"
	if filepath.Base(dir) == clone {
		script = "git() { false; }\n"
	}
	beforeProgram, _, _ := strings.Cut(readFile(t, page), "```go\n")
	for _, b := range blocksOf(beforeProgram) {
		for line := range strings.Lines(b.text) {
			is := func(command string) bool { return strings.HasPrefix(line, command) }
			if b.language == "sh" && !is("go run ") && !is("go install ") && !is("dedupctl ") && !is("scripts/test.sh") {
				script += line
			}
		}
	}
	shell := exec.CommandContext(t.Context(), "sh", "-c", script)
	shell.Dir = dir
	shell.Env = append(os.Environ(), "GO_MOD="+goMod)
	out, err := shell.CombinedOutput()
	t.Logf("%s in %s: %v\n%s", page, dir, err, out) // A repeated command may fail.
}
