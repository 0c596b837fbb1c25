package testserver_test

import (
	"os/exec"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
)

// NewProxy and Refuse fail the test if they cannot listen on a port that they have just closed.
func TestAClosedPortIsFreeWhileOtherTestsStartProcesses(t *testing.T) {
	stopped := make(chan struct{})
	t.Cleanup(func() { <-stopped })
	go func() {
		defer close(stopped)
		for t.Context().Err() == nil {
			if err := exec.Command("true").Run(); err != nil {
				t.Error(err)
				return
			}
		}
	}()
	for range 200 {
		p := testserver.NewProxy(t, "127.0.0.1:1")
		p.Refuse(true)
		p.Refuse(false)
	}
}
