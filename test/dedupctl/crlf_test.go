//go:build unix

package dedupctl

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
)

// With Git's default setting on Windows, the embedded files in a user's vendor directory have CRLF.
func TestABuildWithCRLFSharesItsStoreWithOthers(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	sections := storeSections(t, testserver.SharedSQL(t))
	program := buildWithCRLF(t)
	for name, section := range sections {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFixtureWithQueues(t, 1, fixtureStore, "store: {"+section(t)+"}")
			for i, path := range []string{program, binary} {
				latest := fmt.Sprint("new", i)
				s.produce(t, "shared")
				s.produce(t, latest)
				p := prepare([]string{"consume", "-config", s.file, "-exec", "cd '" + s.dir + "'; echo $DEDUP_KEY >>ran"})
				p.Path = path
				p.start(t)
				p.says(t, consuming)
				wait.Until(t, "the keys have run", func() bool {
					return strings.Contains(s.read("ran"), latest) && strings.Contains(s.read("ran"), "shared")
				})
				p.signal(t, syscall.SIGTERM)
				p.exits(t, 0)
			}
			if got, want := strings.Join(sortedLines(s.read("ran")), ","), "new0,new1,shared"; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}

// buildWithCRLF builds dedupctl with CRLF in all our embedded files, and returns the program's path.
func buildWithCRLF(t *testing.T) string {
	const tool = "../../cmd/dedupctl"
	const embedded = `{{if and .Module .Module.Main}}{{range .EmbedFiles}}{{println (print $.Dir "/" .)}}{{end}}{{end}}`
	list, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", embedded, tool).Output()
	if err != nil || len(list) == 0 {
		t.Fatalf("got the embedded files %q, %v", list, err)
	}
	replace := map[string]string{}
	for name := range strings.Lines(string(list)) {
		name = strings.TrimSpace(name)
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		replace[name] = file(t, strings.ReplaceAll(string(text), "\n", "\r\n"))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(t.TempDir(), "dedupctl")
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-overlay", file(t, string(overlay)),
		"-o", program, tool)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return program
}
