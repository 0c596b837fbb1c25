package install_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
)

const workaroundWarning = "some protections are off"

// oldModule is the go.mod of a service with the lowest versions that docs/existing-service.md names.
const oldModule = `module example.com/oldservice

go 1.27.0

require (
	github.com/go-sql-driver/mysql v1.11.0
	github.com/redis/go-redis/v9 v9.24.1
	github.com/spf13/viper v1.21.0
)
`

// keepOldClient is the line of docs/existing-service.md with which a service keeps its RocketMQ client.
const keepOldClient = "replace github.com/apache/rocketmq-client-go/v2 => github.com/apache/rocketmq-client-go/v2 v2.1.2\n"

// The job "old-client" of the CI workflow sets this flag.
var oldClient = flag.Bool("oldclient", false, "build the old service with rocketmq-client-go v2.1.2")

func TestAnOldServiceKeepsItsVersionsAndSkipsDuplicates(t *testing.T) {
	const (
		orders      = 50
		interrupted = "7"
	)
	tier.Require(t, tier.Full)
	args := []string{
		"-namesrv", testserver.Shared(t, "DEDUP_TEST_NAMESRV"), "-redis", testserver.Shared(t, "DEDUP_TEST_REDIS"),
		"-name", "oldservice-" + rand.Text(), "-orders", strconv.Itoa(orders),
	}
	service := buildOldService(t)

	runs := runAndKill(t, exec.Command(service, append(args, "-hang", interrupted)...), func(runs, acks counts) bool {
		return runs[interrupted] > 0 && acks.atLeast(2) == orders-1
	})
	if runs.atLeast(1) != orders || runs.atLeast(2) != 0 {
		t.Errorf("before the kill: got the runs %v, want one for each of %d orders", runs, orders)
	}
	// The interrupted order has four messages by now, and every other order at least two new ones.
	runs = runAndKill(t, exec.Command(service, args...), func(_, acks counts) bool {
		return acks[interrupted] >= 4 && acks.atLeast(2) == orders
	})
	if !maps.Equal(runs, counts{interrupted: 1}) {
		t.Errorf("after the kill: got the runs %v, want one of order %s", runs, interrupted)
	}
}

// buildOldService adds the library to oldModule as a user would, checks the versions, and returns the executable.
func buildOldService(t *testing.T) string {
	t.Helper()
	proxy := t.TempDir()
	dir := t.TempDir()
	version := releaseVersion(t)
	publish(t, proxy, root, version, "../..")
	imports := "package main\n" // every package must compile with the old versions, too
	for p := range strings.FieldsSeq(goCommand(t, "../..", nil, "list", "-f",
		`{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "./...")) {
		if !strings.Contains(p, "/internal/") {
			imports += fmt.Sprintf("import _ %q\n", p)
		}
	}
	module := oldModule
	if *oldClient {
		module += keepOldClient
	}
	if err := errors.Join(
		os.CopyFS(dir, os.DirFS("testdata/oldservice")),
		os.WriteFile(filepath.Join(dir, "go.mod"), []byte(module), 0o644),
		os.WriteFile(filepath.Join(dir, "imports.go"), []byte(imports), 0o644),
	); err != nil {
		t.Fatal(err)
	}
	env := userEnv(t, proxy)
	goCommand(t, dir, env, "get", root+"@"+version)
	goCommand(t, dir, env, "mod", "tidy")
	tidied := string(readFile(t, filepath.Join(dir, "go.mod")))
	for line := range strings.Lines(module) {
		if !strings.Contains(tidied, line) {
			t.Errorf("go.mod has lost the line %q:\n%s", line, tidied)
		}
	}
	if strings.Contains(tidied, "toolchain") {
		t.Errorf("go.mod has got a toolchain line:\n%s", tidied)
	}
	goCommand(t, dir, env, "build")
	return filepath.Join(dir, "oldservice")
}

// counts says for each order how often something has happened.
type counts map[string]int

// atLeast returns how many orders have a count of n or more.
func (c counts) atLeast(n int) (orders int) {
	for _, count := range c {
		if count >= n {
			orders++
		}
	}
	return orders
}

// runAndKill runs the service until its runs and acknowledgements are enough, and then sends it SIGKILL.
func runAndKill(t *testing.T, service *exec.Cmd, enough func(runs, acks counts) bool) counts {
	t.Helper()
	var log bytes.Buffer
	service.Stderr = &log
	out, err := service.StdoutPipe()
	if err == nil {
		err = service.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, kill := context.WithTimeout(t.Context(), 2*time.Minute)
	defer kill()
	context.AfterFunc(ctx, func() { _ = service.Process.Kill() }) // It may have ended by itself.
	seen := map[string]counts{"run": {}, "acknowledged": {}}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if what, order, _ := strings.Cut(lines.Text(), " "); seen[what] != nil {
			seen[what][order]++
		}
		if enough(seen["run"], seen["acknowledged"]) {
			kill()
		}
	}
	err = service.Wait()
	if !enough(seen["run"], seen["acknowledged"]) {
		t.Fatalf("the service ended (%v) after %v:\n%s", err, seen, &log)
	}
	want := 0
	if *oldClient {
		want = 1
	}
	if got := strings.Count(log.String(), "v2.1.2 loses a message"); got != want {
		t.Errorf("got %d warnings about v2.1.2, want %d:\n%s", got, want, &log)
	}
	if strings.Contains(log.String(), workaroundWarning) {
		t.Errorf("got a warning about the client's internals, want none:\n%s", &log)
	}
	return seen["run"]
}
