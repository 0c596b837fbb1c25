package rmqtest

import (
	"math"
	"slices"
	"sort"
	"sync"
	"time"
)

// scheduler calls functions at given times, one after the other. Unlike separate timers, it keeps functions that are
// due at the same time in the order in which they were added, so delayed messages stay in order.
type scheduler struct {
	timer *time.Timer // fires when the first task is due; reset only while mu is held

	mu    sync.Mutex // guards tasks
	tasks []task     // sorted by time
}

type task struct {
	at time.Time
	do func()
}

func newScheduler() *scheduler { return &scheduler{timer: time.NewTimer(math.MaxInt64)} }

// after schedules a function to run after a delay. The function must not block for long.
func (s *scheduler) after(delay time.Duration, do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := time.Now().Add(delay)
	i := sort.Search(len(s.tasks), func(i int) bool { return s.tasks[i].at.After(at) })
	s.tasks = slices.Insert(s.tasks, i, task{at, do})
	s.timer.Reset(time.Until(s.tasks[0].at))
}

// run executes the scheduled functions until the done channel is closed.
func (s *scheduler) run(done <-chan struct{}) {
	defer s.timer.Stop()
	for {
		select {
		case <-done:
			return
		case <-s.timer.C:
			s.takeFirst().do()
		}
	}
}

// takeFirst removes and returns the first task, and sets the timer for the next one.
func (s *scheduler) takeFirst() task {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := s.tasks[0]
	s.tasks[0] = task{} // lets the garbage collector free the function
	s.tasks = s.tasks[1:]
	if len(s.tasks) > 0 {
		s.timer.Reset(time.Until(s.tasks[0].at))
	}
	return first
}
