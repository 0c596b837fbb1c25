//go:build linux

package main

import (
	"fmt"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
)

func TestAStalledProgramResumesAndItsFailureIsReported(t *testing.T) {
	// The program ends only after it has been resumed.
	cmd := exec.Command("bash", "-c", "trap 'exit 3' CONT; while [ $SECONDS -lt 120 ]; do sleep 0.01; done")
	err := schedule{count: 100_000, interval: 10 * time.Millisecond, duration: time.Millisecond}.run(cmd)
	if err == nil || cmd.ProcessState.ExitCode() != 3 {
		t.Errorf("got %v, want the exit code 3", err)
	}
}

func TestFreezeStopsChildrenExceptFrozenOnes(t *testing.T) {
	tier.Require(t, tier.Full) // Some kernels do not list the children of a process.
	cmd := exec.Command("bash", "-c", "sleep 120 & kill -STOP $!; sleep 120 & echo $!; wait")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	var child int
	if _, err := fmt.Fscan(out, &child); err != nil {
		t.Fatal(err)
	}
	if got, want := freeze(cmd.Process.Pid), []int{cmd.Process.Pid, child}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	wait.Until(t, "the child is frozen", func() bool { return isFrozen(child) })
}
