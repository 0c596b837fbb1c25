//go:build unix

package install_test

import (
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
)

const firstRelease = "scripts/first-release.patch"

// TestReleaseTagsAllModulesOrNone runs scripts/release.sh on a copy of our go.mod files, with a bare repository as
// its origin. Each step starts where the previous one ended.
func TestReleaseTagsAllModulesOrNone(t *testing.T) {
	tier.Require(t, tier.Full) // It needs git.
	t.Parallel()
	dir := t.TempDir()
	files := []string{"go.work", "scripts/release.sh", "scripts/workspaces.txt"}
	for _, folder := range outsideModules(t) {
		files = append(files, path.Join(folder, "go.work"))
	}
	if patch, err := os.ReadFile("../../" + firstRelease); err == nil { // The first release deletes it.
		files = append(files, firstRelease)
		for _, match := range regexp.MustCompile(`(?m)^--- a/(.+)$`).FindAllSubmatch(patch, -1) {
			files = append(files, string(match[1]))
		}
	}
	want := []string{}
	for _, folder := range allModules(t) {
		files = append(files, path.Join(folder, "go.mod"))
		if !isUnreleased(folder) {
			want = append(want, path.Join(folder, "v1.20.0"))
		}
	}
	slices.Sort(want)
	shell := func(line string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "bash", "-ec", line)
		cmd.Dir = "../.."
		// A Git hook that runs the tests sets variables such as GIT_DIR, which point at the real repository.
		cmd.Env = slices.DeleteFunc(cmd.Environ(), func(v string) bool { return strings.HasPrefix(v, "GIT_") })
		cmd.Env = append(cmd.Env, "DIR="+dir, "GIT_CONFIG_GLOBAL="+os.DevNull)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := shell(`git init -q --bare "$DIR/origin"; git init -q -b main "$DIR/clone"
		tar cf - ` + strings.Join(files, " ") + ` | tar xf - -C "$DIR/clone"; cd "$DIR/clone"
		git config user.name test; git config user.email test@example.com; git remote add origin ../origin
		echo '## 1.20.0 (unreleased)' >CHANGELOG.md; git add .; git commit -qm first; git push -q origin main`); err != nil {
		t.Fatal(err, out)
	}
	const tag = "; scripts/release.sh tag v1.20.0"
	for _, step := range []struct {
		line, rejection string
		tags            []string
	}{
		{"scripts/release.sh tag 1.20.0", "is not a valid v0 or v1 version", nil},
		{"scripts/release.sh tag v2.0.0", "is not a valid v0 or v1 version", nil},
		{"true" + tag, "go.work refers to a different version", nil},
		{"scripts/release.sh prepare v1.20.0" + tag, "commit them first", nil},
		{"git commit -qm some '*go.work'; git checkout -q ." + tag, "go.mod refers to a different version", nil},
		{"scripts/release.sh prepare v1.20.0; git commit -qam all" + tag, "CHANGELOG.md is missing", nil},
		{"! git grep -E 'rocketmq-dedup-go[^ ]* v0' -- '*go.mod' '*go.work'", "", nil},
		{"! git grep -E -e '-replace|v0\\.0\\.0|还没有(正式|发布)' -- '*.md'", "", nil},
		{"echo 'There is no release yet.' >CHANGELOG.md; git commit -qam stale" + tag, "say that there is no release", nil},
		{"echo '## 1.20.0 (2030-01-31)' >CHANGELOG.md; git commit -qam date" + tag, "not on origin/main", nil},
		{"git push -q origin main HEAD~:refs/tags/sample/v1.20.0" + tag, "no tag was pushed", []string{"sample/v1.20.0"}},
		{"git push -q origin :refs/tags/sample/v1.20.0" + tag, "", want},
		{"true" + tag, "", want},
		{"git commit -qm later --allow-empty; git push -q origin main" + tag, "no tag was pushed", want},
	} {
		out, err := shell(`cd "$DIR/clone"; ` + step.line)
		if (err != nil) != (step.rejection != "") || !strings.Contains(out, step.rejection) {
			t.Fatalf("%s: got %v and %q, want the rejection %q", step.line, err, out, step.rejection)
		}
		if got, err := shell(`git -C "$DIR/origin" tag`); !slices.Equal(strings.Fields(got), step.tags) {
			t.Fatalf("%s: got the tags %q, %v; want %q", step.line, got, err, step.tags)
		}
	}
}
