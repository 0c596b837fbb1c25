package rmqtest

import (
	"slices"
	"sort"
	"sync"
	"time"
)

// scheduler calls functions at given times, one after the other. Unlike separate timers, it keeps functions that are
// due at the same time in the order in which they were added, so delayed messages stay in order.
type scheduler struct {
	changed chan struct{} // wakes the run loop after a task was added; capacity 1

	mu    sync.Mutex // guards tasks
	tasks []task     // sorted by time
}

type task struct {
	at time.Time
	do func()
}

func newScheduler() *scheduler { return &scheduler{changed: make(chan struct{}, 1)} }

// after schedules a function to run after a delay. The function must not block for long.
func (s *scheduler) after(delay time.Duration, do func()) {
	s.mu.Lock()
	at := time.Now().Add(delay)
	i := sort.Search(len(s.tasks), func(i int) bool { return s.tasks[i].at.After(at) })
	s.tasks = slices.Insert(s.tasks, i, task{at, do})
	s.mu.Unlock()
	select {
	case s.changed <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// run executes the scheduled functions until the done channel is closed.
func (s *scheduler) run(done <-chan struct{}) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-done:
			return
		case <-s.changed:
		case <-timer.C:
		}
		do, wait := s.next()
		for ; do != nil; do, wait = s.next() {
			do()
		}
		timer.Reset(wait)
	}
}

// next removes and returns the first function that is due. If none is due, it returns the time until one will be.
func (s *scheduler) next() (do func(), wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.tasks) == 0 {
		return nil, time.Hour
	}
	first := s.tasks[0]
	if wait := time.Until(first.at); wait > 0 {
		return nil, wait
	}
	s.tasks[0] = task{} // lets the garbage collector free the function
	s.tasks = s.tasks[1:]
	return first.do, 0
}
