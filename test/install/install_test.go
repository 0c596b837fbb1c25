// Package install_test rehearses a release: it publishes the modules of the working tree on a file:// module
// proxy and installs them as a user would, without go.work.
package install_test

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
)

const root = "github.com/rocketmq-dedup/rocketmq-dedup-go"

func TestEveryModuleInstallsFromAProxy(t *testing.T) {
	tier.Require(t, tier.Full)
	version := releaseVersion(t)
	proxy := t.TempDir()
	bin := t.TempDir()
	modules := map[string]string{} // folders by module path
	for _, folder := range slices.DeleteFunc(allModules(t), isUnreleased) {
		module := path.Join(root, folder)
		dir := filepath.Join("../..", folder)
		modules[module] = dir
		publish(t, proxy, module, version, dir)
	}
	env := append(userEnv(t, proxy), "GOBIN="+bin)
	for module, dir := range modules {
		t.Run(filepath.Base(module), func(t *testing.T) {
			if text := readFile(t, filepath.Join(dir, "go.mod")); regexp.MustCompile(`(?m)^replace\b`).Match(text) {
				t.Error("go.mod has a replace line, want it in go.work")
			}
			user := t.TempDir()
			if module == root+"/cmd/dedupctl" {
				goCommand(t, user, env, "install", module+"@"+version)
				out, err := exec.Command(filepath.Join(bin, "dedupctl"), "--version").CombinedOutput()
				if err != nil || !strings.Contains(string(out), version) {
					t.Errorf("dedupctl --version: got %q, %v; want %s", out, err, version)
				}
				return
			}
			packages := strings.Fields(goCommand(t, dir, nil, "list", "-f", "{{if .GoFiles}}{{.ImportPath}}{{end}}", "./..."))
			// A user cannot ask for internal packages.
			packages = slices.DeleteFunc(packages, func(p string) bool { return strings.Contains(p, "/internal/") })
			get := []string{"get"}
			for _, p := range packages {
				get = append(get, p+"@"+version)
			}
			goCommand(t, user, env, "mod", "init", "example.com/user")
			goCommand(t, user, env, get...)
			goCommand(t, user, env, append([]string{"build"}, packages...)...)
		})
	}
}

// workspaceModules returns the folders of the modules in go.work, such as "." and "cmd/dedupctl".
func workspaceModules(t *testing.T) (folders []string) {
	t.Helper()
	for module := range strings.FieldsSeq(goCommand(t, ".", nil, "list", "-m")) {
		folders = append(folders, path.Clean("."+strings.TrimPrefix(module, root)))
	}
	return folders
}

// outsideModules returns the folders of the modules that have a go.work of their own.
func outsideModules(t *testing.T) []string {
	t.Helper()
	return strings.Fields(string(readFile(t, "../../scripts/workspaces.txt")))
}

func allModules(t *testing.T) []string {
	t.Helper()
	return append(workspaceModules(t), outsideModules(t)...)
}

func isUnreleased(folder string) bool {
	return slices.Contains([]string{"sample/recipes", "test", "test/grpc"}, folder)
}

// userEnv returns the environment in which the go command finds our modules in the folder proxy.
func userEnv(t *testing.T, proxy string) []string {
	t.Helper()
	// The module cache is private, so that the user's cache never holds a false release. The user's cache only
	// serves as a second proxy, for the dependencies.
	downloads := filepath.Join(goCommand(t, ".", nil, "env", "GOMODCACHE"), "cache", "download")
	return []string{
		"GOENV=off", "GOPRIVATE=", "GONOPROXY=", // the user's settings must not bypass the proxy
		"GOWORK=off", "GOTOOLCHAIN=local", "GOSUMDB=off", "GOMODCACHE=" + t.TempDir(),
		"GOPROXY=" + fileURL(proxy) + "," + fileURL(downloads) + "," + goCommand(t, ".", nil, "env", "GOPROXY"),
		// -trimpath lets the build cache serve dependencies that were compiled in another module cache.
		"GOFLAGS=-modcacherw -trimpath",
	}
}

// releaseVersion returns the version at which dedupctl requires the root module.
func releaseVersion(t *testing.T) string {
	t.Helper()
	match := regexp.MustCompile(root + ` (v\S+)`).FindSubmatch(readFile(t, "../../cmd/dedupctl/go.mod"))
	if match == nil {
		t.Fatal("cmd/dedupctl/go.mod does not require the root module")
	}
	return string(match[1])
}

// publish adds the module in dir to the proxy; see "go help goproxy".
func publish(t *testing.T, proxy, module, version, dir string) {
	t.Helper()
	folder := filepath.Join(proxy, module, "@v")
	err := os.MkdirAll(folder, 0o755)
	for name, content := range map[string][]byte{
		"list":            []byte(version + "\n"),
		version + ".info": fmt.Appendf(nil, `{"Version":%q}`, version),
		version + ".mod":  readFile(t, filepath.Join(dir, "go.mod")),
		version + ".zip":  zipModule(t, module+"@"+version, dir),
	} {
		err = errors.Join(err, os.WriteFile(filepath.Join(folder, name), content, 0o644))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// zipModule packs the files below dir, except nested modules, hidden files and the build output in bin.
func zipModule(t *testing.T, prefix, dir string) []byte {
	t.Helper()
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	tree := os.DirFS(dir)
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		hidden := strings.HasPrefix(d.Name(), ".")
		if d.IsDir() {
			if _, err := fs.Stat(tree, name+"/go.mod"); err == nil || hidden || name == "bin" {
				return fs.SkipDir
			}
			return nil
		}
		if hidden {
			return nil
		}
		file, err := w.Create(prefix + "/" + name)
		if err == nil {
			_, err = file.Write(readFile(t, filepath.Join(dir, name)))
		}
		return err
	})
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return archive.Bytes()
}

// goCommand runs the go command in dir, with env added to the environment, and returns its output.
func goCommand(t *testing.T, dir string, env []string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = dir
	cmd.Stderr = &stderr
	cmd.Env = append(cmd.Environ(), env...)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func fileURL(dir string) string { return "file:///" + strings.TrimPrefix(filepath.ToSlash(dir), "/") }

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	content, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return content
}
