//go:build unix

package dedupctl

import (
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
)

// careless is a typical script: on SIGTERM, it exits with 0 without having charged.
const careless = `trap "exit 0" TERM; echo >>started; [ "$DEDUP_ATTEMPT" != 1 ] || { sleep 600 & wait $!; }; echo >>charged`

// careful finishes its work despite SIGTERM and reports that with its exit code.
const careful = `trap "echo >>told" TERM; echo >>started
	while [ ! -e go ]; do sleep 0.1; done; echo >>charged && exit 199`

func TestExitZeroAfterSIGTERMIsNoProof(t *testing.T) {
	t.Parallel()
	s := newFixture(t, "drain_timeout: 20s", "drain_timeout: 500ms")
	s.produce(t, "K")
	p := s.consume(t, careless)
	wait.Until(t, "the command has started", func() bool { return s.read("started") != "" })
	p.signal(t, syscall.SIGTERM)
	p.exits(t, 3)
	if s.read("charged") != "" {
		t.Fatal("it charged, so this shows nothing")
	}
	next := s.consume(t, careless)
	wait.Until(t, "the next consumer charges", func() bool { return s.read("charged") == "\n" })
	next.signal(t, syscall.SIGTERM)
	next.exits(t, 0)
}

// processes are pid and all that descend from it.
func processes(t *testing.T, pid int) []int {
	t.Helper()
	all := []int{pid}
	for i := 0; i < len(all); i++ {
		children, _ := exec.Command("ps", "-o", "pid=", "--ppid", strconv.Itoa(all[i])).Output() // fails if there are none
		for child := range strings.FieldsSeq(string(children)) {
			id, err := strconv.Atoi(child)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, id)
		}
	}
	return all
}

func TestAStopThatReachesTheCommandTooIsNoProof(t *testing.T) {
	t.Parallel()
	for name, line := range map[string]string{
		"done": careless,
		"dead": strings.Replace(careless, "exit 0", "exit 65", 1),
	} {
		t.Run("systemd stops the service, "+name, func(t *testing.T) {
			t.Parallel()
			s := newFixture(t)
			s.produce(t, "K")
			p := s.consume(t, line)
			wait.Until(t, "the command has started", func() bool { return s.read("started") != "" })
			for _, pid := range processes(t, p.Process.Pid) {
				_ = syscall.Kill(pid, syscall.SIGTERM) // if it has already exited, it got the signal
			}
			p.exits(t, 0)
			p.says(t, "KillMode=mixed")
			next := s.consume(t, line)
			wait.Until(t, "the next consumer charges", func() bool { return s.read("charged") == "\n" })
			next.signal(t, syscall.SIGTERM)
			next.exits(t, 0)
		})
	}
	t.Run("somebody stops the process group of the command", func(t *testing.T) {
		t.Parallel()
		s := newFixture(t)
		s.write(t, "charge.sh", careless)
		s.produce(t, "K")
		p := s.consume(t, "echo $$ >pid; sh ./charge.sh")
		wait.Until(t, "the command has started", func() bool { return s.read("started") != "" })
		pid, err := strconv.Atoi(strings.TrimSpace(s.read("pid")))
		if err != nil {
			t.Fatal(err)
		}
		group, err := syscall.Getpgid(pid)
		if err != nil {
			t.Fatal(err)
		}
		if err := syscall.Kill(-group, syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "it runs again and charges", func() bool { return s.read("charged") == "\n" })
		p.signal(t, syscall.SIGTERM)
		p.exits(t, 0)
	})
}

func TestCommandCanReportDoneAfterStopSignal(t *testing.T) {
	t.Parallel()
	for name, line := range map[string]string{"on the command line": careful, "in a script": "sh ./charge.sh"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			saysThatItIsDone(t, line)
		})
	}
}

func saysThatItIsDone(t *testing.T, line string) {
	t.Helper()
	s := newFixture(t, "drain_timeout: 20s", "drain_timeout: 500ms", "LEASE", "30s")
	s.write(t, "charge.sh", careful)
	s.produce(t, "K")
	p := s.consume(t, line, "-kill-after", "30s")
	wait.Until(t, "the command has started", func() bool { return s.read("started") != "" })
	p.signal(t, syscall.SIGTERM)
	wait.Until(t, "it has received SIGTERM", func() bool { return s.read("told") != "" })
	s.write(t, "go", "")
	p.exits(t, 3)
	if got := s.read("charged"); got != "\n" {
		t.Fatalf("got %q, want one charge", got)
	}
	// A duplicate finds it done: it comes behind the message, if that came again.
	s.produce(t, "K")
	next := call(t, []string{"DEDUP_LOG_LEVEL=debug"}, "consume", "-config", s.file, "-exec", "cd '"+s.dir+"'; "+line)
	next.says(t, "outcome=skipped")
	next.signal(t, syscall.SIGTERM)
	next.exits(t, 0)
	if got := s.read("charged"); got != "\n" {
		t.Errorf("got %q, want one charge", got)
	}
}
