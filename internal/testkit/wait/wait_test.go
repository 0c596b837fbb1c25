package wait

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAWaitEndsOnlyWhenProgressStops(t *testing.T) {
	for name, c := range map[string]struct {
		count   func(minute int) int
		minutes int // when the wait ends
		reached bool
	}{
		"slow":            {func(minute int) int { return minute / 2 }, 20, true},
		"never starts":    {func(int) int { return 0 }, 3, false},
		"stops halfway":   {func(minute int) int { return min(minute, 5) }, 8, false},
		"falls and rises": {func(minute int) int { return minute % 2 }, 4, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			progress := NewProgress(2 * time.Minute)
			for minute := range 100 {
				reached, err := progress.Reached(10, func() int { return c.count(minute) })
				if reached || err != nil {
					if reached != c.reached || minute != c.minutes {
						t.Errorf("%s: got %t, %v after %d minutes; want %t after %d", name, reached, err, minute, c.reached, c.minutes)
					}
					return
				}
				time.Sleep(time.Minute)
			}
			t.Errorf("%s: the wait does not end", name)
		})
	}
}
