//go:build unix

// Package dedupctl builds the command-line tool, and tests it as a process against real stores and brokers.
package dedupctl

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// binary is the program under test, as a user builds it.
var binary string

func TestMain(m *testing.M) {
	os.Exit(func() int {
		dir, err := os.MkdirTemp("", "dedupctl-test-")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer os.RemoveAll(dir)
		binary = filepath.Join(dir, "dedupctl")
		build := exec.Command("go", "build", "-ldflags=-s -w", "-o", binary, "../../cmd/dedupctl") // It links faster without symbols.
		build.Stderr = os.Stderr
		if err := build.Run(); err != nil {
			fmt.Fprintln(os.Stderr, "go build:", err)
			return 1
		}
		if err := os.Setenv("XDG_STATE_HOME", filepath.Join(dir, "state")); err != nil { // for the change log
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		// These tests mostly wait for brokers and leases, so run more of them in parallel than there are processors.
		flag.Parse()
		if n := flag.Lookup("test.parallel").Value.(flag.Getter).Get().(int); n > 1 && n < 8 {
			_ = flag.Set("test.parallel", "8") // the flag exists
		}
		return m.Run()
	}())
}

// process is a running dedupctl.
type process struct {
	*exec.Cmd
	stdout, stderr buffer
	ended          chan struct{}
}

// call starts dedupctl. A process that is left at the end of the test is killed.
func call(t *testing.T, env []string, args ...string) *process {
	t.Helper()
	p := prepare(args)
	p.Env = append(os.Environ(), env...)
	p.start(t)
	return p
}

func prepare(args []string) *process {
	p := &process{Cmd: exec.Command(binary, args...), ended: make(chan struct{})}
	p.Stdout = &p.stdout
	p.Stderr = &p.stderr
	p.WaitDelay = wait.Limit / 4 // If commands outlive it, which is a failure, they hold its output.
	return p
}

func (p *process) start(t *testing.T) {
	t.Helper()
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = p.Wait() // the exit code is read from the state
		close(p.ended)
	}()
	t.Cleanup(func() {
		_ = p.Process.Kill() // it has ended already, normally
		<-p.ended
		p.wantNoRiskyCommand(t)
		if t.Failed() {
			t.Logf("dedupctl %s\nstdout:\n%s\nstderr:\n%s", strings.Join(p.Args[1:], " "), &p.stdout, &p.stderr)
		}
	})
}

// riskyCommand matches a suggested command that can make an order run twice.
var riskyCommand = regexp.MustCompile(`dedupctl (forget |[a-z-]+ .*--(force|never-ran|lost)\b).*`)

// wantNoRiskyCommand checks the output of every process of every test, whatever incident it has staged.
func (p *process) wantNoRiskyCommand(t *testing.T) {
	for _, command := range riskyCommand.FindAllString(p.stdout.String()+p.stderr.String(), -1) {
		isUsage := strings.Contains(command, "[flags]")
		if !isUsage && !strings.Contains(command, "--dry-run") {
			t.Errorf("the output suggests %q", command)
		}
	}
}

// exits waits for the end and wants it to have this code.
func (p *process) exits(t *testing.T, code int) {
	t.Helper()
	select {
	case <-p.ended:
	case <-time.After(wait.Limit):
		t.Fatal("dedupctl does not end")
	}
	if got := p.ProcessState.ExitCode(); got != code {
		t.Fatalf("got %v, want exit code %d", p.ProcessState, code)
	}
}

func (p *process) signal(t *testing.T, s os.Signal) {
	t.Helper()
	if err := p.Process.Signal(s); err != nil {
		t.Fatal(err)
	}
}

// consuming is what a consumer logs when it has started.
const consuming = "dedup: the consumer is running"

// says waits until standard error holds the text.
func (p *process) says(t *testing.T, text string) {
	t.Helper()
	wait.Until(t, fmt.Sprintf("dedupctl says %q", text), func() bool {
		select {
		case <-p.ended:
			if !strings.Contains(p.stderr.String(), text) {
				t.Fatalf("dedupctl has ended: %v", p.ProcessState)
			}
		default:
		}
		return strings.Contains(p.stderr.String(), text)
	})
}

type buffer struct {
	mu   sync.Mutex // guards text
	text strings.Builder
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// fixture is a topic of its own, a configuration for it, and a folder that
// commands write to.
type fixture struct {
	dir, file, topic, prefix string

	broker  string // set by onEveryBroker: "RocketMQ", "Kafka", "4.9" or "proxy"
	address string // of the name server, the proxy or Kafka
}

// shortLease is a lease for tests that wait for its end, and what must be shorter.
var shortLease = []string{"LEASE", "8s", "READ", "600ms"}

// newFixture creates a fixture. changes holds old and new text pairs to replace in its file.
func newFixture(t *testing.T, changes ...string) fixture {
	t.Helper()
	return newFixtureWithQueues(t, 2, changes...)
}

func newFixtureWithQueues(t *testing.T, queues int, changes ...string) fixture {
	t.Helper()
	namesrv := testserver.Shared(t, "DEDUP_TEST_NAMESRV")
	s := newFixtureWithoutTopic(t, namesrv, changes)
	wait.UntilSuccess(t, "create the topic", func() error {
		return rmqadmin.CreateTopic(t.Context(), s.topic, queues, []string{namesrv}, rmqadmin.Options{})
	})
	return s
}

func newFixtureWithoutTopic(t *testing.T, namesrv string, changes []string) fixture {
	t.Helper()
	own := "ctl-" + store.NewOwner().String()[:12]
	s := fixture{dir: t.TempDir(), topic: own, prefix: own + ":", address: namesrv}
	text := strings.NewReplacer(append(slices.Clip(changes),
		"NAMESRV", namesrv, "REDIS", testserver.Shared(t, "DEDUP_TEST_REDIS"), "OWN", own,
		"READ", "1s", "LEASE", "15s",
	)...).Replace(fixtureFile)
	s.file = s.write(t, "consumer.yaml", text)
	testserver.CleanUpRedis(t, s.prefix)
	return s
}

const fixtureFile = `
rocketmq:
  name_servers: [NAMESRV]
  group: OWN
  consume_from: first
  delay_levels: [1s, 2s, 3s, 4s, 5s, 6s, 7s, 8s, 9s, 10s, 11s, 12s, 13s, 14s, 15s, 16s, 17s, 18s]
store: {redis: {addrs: [REDIS], prefix: "OWN:", read_timeout: READ}}
defaults: {lease: LEASE, max_consume_time: 1m}
drain_timeout: 20s
topics: [{name: OWN, key: keys}]
`

func (s fixture) write(t *testing.T, name, text string) string {
	t.Helper()
	file := filepath.Join(s.dir, name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// read returns what commands wrote so far.
func (s fixture) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(s.dir, name)) // it may not be there yet
	return string(text)
}

// consume starts a consumer and waits until it has started. The command runs in
// the fixture's folder.
func (s fixture) consume(t *testing.T, line string, flags ...string) *process {
	t.Helper()
	p := call(t, nil, append([]string{"consume", "-config", s.file, "-exec", "cd '" + s.dir + "'; " + line}, flags...)...)
	p.says(t, consuming)
	return p
}

// explainFailure has a failed test log the file that it waited for, and what the store and the broker know. Call it
// after the consumers have started, so that they still run by then.
func (s fixture) explainFailure(t *testing.T, file string) {
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		t.Logf("the file %s holds %q", file, s.read(file))
		for _, line := range []string{"get K", "doctor"} {
			out, err := exec.Command(binary, append(strings.Fields(line), "-c", s.file)...).CombinedOutput()
			t.Logf("dedupctl %s: %v\n%s", line, err, out)
		}
	})
}

func (s fixture) produce(t *testing.T, key string, flags ...string) string {
	t.Helper()
	p := s.startProducer(t, key, flags...)
	p.exits(t, 0)
	return p.stdout.String()
}

func (s fixture) startProducer(t *testing.T, key string, flags ...string) *process {
	t.Helper()
	return call(t, nil, append([]string{"produce", "-config", s.file, "-topic", s.topic, "-key", key}, flags...)...)
}

// gone waits until no process with this id runs. One that is dead and only
// waits to be noticed by its parent counts as gone.
func gone(t *testing.T, pid int) {
	t.Helper()
	wait.Until(t, fmt.Sprintf("the end of process %d", pid), func() bool {
		if syscall.Kill(pid, 0) != nil {
			return true
		}
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		_, state, _ := strings.Cut(string(stat), ") ")
		return err == nil && strings.HasPrefix(state, "Z")
	})
}
