package lossdetector_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/lossdetector"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// server is a store with one part. It saves heartbeats as a real one does.
type server struct {
	store.Monitor
	number, evicted int64
	run             string
	clockOffset     time.Duration
	suspectedAt     time.Time
	err             error
}

func (s *server) Heartbeat(_ context.Context, h store.Heartbeat) ([]store.HeartbeatReply, error) {
	if s.err != nil || s.run == "" {
		return nil, s.err
	}
	reply := store.HeartbeatReply{
		Before: s.number, Run: s.run, Evicted: s.evicted, Time: time.Now().Add(s.clockOffset), SinceLossSuspected: -1,
	}
	s.number = h.Number
	if h.LossSuspected {
		s.suspectedAt = time.Now()
	}
	if !s.suspectedAt.IsZero() {
		reply.SinceLossSuspected = time.Since(s.suspectedAt)
	}
	return []store.HeartbeatReply{reply}, nil
}

// check sends a heartbeat and returns the loss that it reveals, or the zero Loss.
func check(t *testing.T, p *lossdetector.Probe) lossdetector.Loss {
	losses, _ := p.Check(t.Context()) // some tests make the call fail on purpose
	return append(losses, lossdetector.Loss{})[0]
}

func TestEachKindOfLossIsFoundOnce(t *testing.T) {
	for name, c := range map[string]struct {
		event     func(*server)
		want      lossdetector.Loss
		suspected bool
	}{
		"nothing happens":      {func(*server) {}, lossdetector.Loss{}, false},
		"writes are lost":      {func(s *server) { s.number = 1 }, lossdetector.Loss{Missing: 2}, true},
		"the server restarts":  {func(s *server) { s.run = "b" }, lossdetector.Loss{Replaced: true}, true},
		"keys are evicted":     {func(s *server) { s.evicted = 7 }, lossdetector.Loss{Evicted: 7}, true},
		"the clock jumps":      {func(s *server) { s.clockOffset = time.Minute }, lossdetector.Loss{Jump: time.Minute}, true},
		"the clock jumps back": {func(s *server) { s.clockOffset = -time.Minute }, lossdetector.Loss{Jump: -time.Minute}, false},
		"heartbeats expire":    {func(s *server) { s.number = 0; time.Sleep(time.Hour) }, lossdetector.Loss{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var d lossdetector.Detector
				s := &server{run: "a"}
				p := d.NewProbe(s, "billing")
				for range 3 {
					check(t, p)
				}
				c.event(s)
				if got, next := check(t, p), check(t, p); got != c.want || next != (lossdetector.Loss{}) {
					t.Errorf("got %+v and then %+v, want %+v once", got, next, c.want)
				}
				if _, suspected := d.SinceSuspected(); suspected != c.suspected || (d.Count() == 1) != c.suspected {
					t.Errorf("got suspected %v and %d losses, want suspected %v", suspected, d.Count(), c.suspected)
				}
				if got, _ := d.Latest(time.Minute); got != c.want {
					t.Errorf("latest: got %+v, want %+v", got, c.want)
				}
			})
		})
	}
}

func TestAHeartbeatThatArrivesLateIsNotALoss(t *testing.T) {
	s := &server{run: "a"}
	p := new(lossdetector.Detector).NewProbe(s, "billing")
	check(t, p)
	s.err = context.DeadlineExceeded
	check(t, p)
	s.err = nil
	check(t, p)
	s.number = 2
	if got := check(t, p); got.Missing != 0 {
		t.Errorf("got %+v, want no loss", got)
	}
}

func TestLaterProcessDetectsLossFromTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var first, later lossdetector.Detector
		s := &server{run: "a"}
		p := first.NewProbe(s, "billing")
		check(t, p)
		s.run = "b"
		check(t, p)
		check(t, p)
		time.Sleep(time.Minute)
		check(t, later.NewProbe(s, "billing"))
		if since, suspected := later.SinceSuspected(); since != time.Minute || !suspected || later.Count() != 0 {
			t.Errorf("got %v, %v and %d losses, want a minute, true and 0", since, suspected, later.Count())
		}
	})
}

func TestAStoreWithoutHeartbeatsProvesNothing(t *testing.T) {
	_, err := new(lossdetector.Detector).NewProbe(&server{}, "billing").Check(t.Context())
	if !errors.Is(err, lossdetector.ErrNoHeartbeats) {
		t.Errorf("got %v, want %v", err, lossdetector.ErrNoHeartbeats)
	}
}
