package background_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/background"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
)

// task runs until it is closed.
type task chan struct{}

func (t task) Run()         { <-t }
func (task) String() string { return "task" }

func TestARunnerIsBoundedAndNeverForgetsARunningTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r background.Runner
		start := func(id string, with task, want error) {
			t.Helper()
			if got := r.Start(id, with); !errors.Is(got, want) {
				t.Fatalf("%s: got %v, want %v", id, got, want)
			}
		}
		slow, quick := make(task), make(task)
		close(quick)
		start("slow", slow, nil)
		for i := range 100 {
			start(fmt.Sprint(i), quick, nil)
			synctest.Wait()
		}
		for id, want := range map[string]background.Task{"slow": slow, "0": nil, "1": quick} {
			if got := r.Find(id); got != want {
				t.Errorf("%s: got %v, want %v", id, got, want)
			}
		}
		for i := range 7 {
			start(fmt.Sprint("slow", i), slow, nil)
		}
		start("ninth", slow, catalog.TooManyChanges)
		if got := r.Close(); len(got) != 8 {
			t.Errorf("got %d running tasks, want 8", len(got))
		}
		start("slow", quick, nil)
		start("late", quick, catalog.ShuttingDown)
		close(slow)
		r.Wait()
	})
}
