//go:build go1.26

package ops_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// run saves the settings and the report of a process that runs now, and reads the topic t.
func (f *deadLetterFixture) run(topic status.Values) {
	w := status.NewWriter(f.store, "g", store.NewOwner())
	w.SetSettings(status.Settings{Group: "g", Application: "g", Topics: map[string]status.Values{"t": topic}}, day)
	f.check(w.SendReport(f.Context(), status.ProcessState{}))
}

func TestReplayUsesShortestRetentionSinceMessageWasSent(t *testing.T) {
	for name, c := range map[string]struct {
		canaryAt int // the hour in which it runs; the message is sent in hour 1, and replayed in hour 3
		want     error
	}{
		"the canary stopped before the message": {0, nil},
		"the canary has stopped since":          {2, catalog.NeedsForce},
		"the canary is running":                 {3, catalog.NeedsForce},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newDeadLetterFixture(t)
				f.watch(time.Time{})
				var m inspect.Message
				for hour := range 4 {
					time.Sleep(time.Hour)
					f.run(status.Values{"retention": "24h0m0s"})
					if hour == c.canaryAt {
						f.run(status.Values{"retention": "30m0s"})
					}
					if hour == 1 {
						m = f.add("A", inspect.Message{}, nil)
					}
				}
				if err := f.apply(ops.Replay, false, atOffsetZero(m)); !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}

func TestAKeyWithoutARecordNeedsTheTagOfSomeVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		f.run(status.Values{"tags": "stopped"})
		time.Sleep(time.Hour)
		f.run(status.Values{"tags": "old"})
		f.run(status.Values{"tags": "new || newer"})
		for tag, want := range map[string]error{"stopped": nil, "old": nil, "newer": nil, "typo": catalog.NotConsumed} {
			e := f.get(inspect.Message{Key: store.Key{Application: "g", Topic: "t", Tag: tag, ID: "A"}})
			if err := f.apply(ops.MarkDone, false, e); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", tag, err, want)
			}
		}
	})
}
