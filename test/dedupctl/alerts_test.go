//go:build unix

package dedupctl

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/firstchecks"
)

func TestNotStartedIsShownAndAPauseRaisesOnlyItsOwnAlert(t *testing.T) {
	t.Parallel()
	for _, c := range []setup{
		{name: "the defaults", short: true, on: onlyKafka, prepare: func(*deployment) {}},
		{name: "concurrent", on: onlyRocketMQ, prepare: func(*deployment) {}},
		{name: "orderly", on: onlyRocketMQ, prepare: func(d *deployment) { d.orderly = true }},
		{name: "another client", on: onlyKafka, prepare: func(d *deployment) { d.otherClient = true }},
	} {
		if !c.short && tier.Current() < tier.Long {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			onEveryBroker(t, func(t *testing.T, s fixture) {
				if !slices.Contains(c.on, s.broker) {
					t.Log("runs only on", c.on)
					return
				}
				d := newDeployment(t, s)
				c.prepare(d)
				waitOutAnOutage(d, s.broker == "Kafka" || d.orderly)
			})
		})
	}
}

// waitOutAnOutage has a handler return NotStarted, pauses its topic, and resumes it with a backlog.
func waitOutAnOutage(d *deployment, ordered bool) {
	var bankIsUp atomic.Bool
	d.work = func(context.Context) error {
		if bankIsUp.Load() {
			return nil
		}
		return dedup.NotStarted(errors.New("the bank is closed"))
	}
	d.start()
	gauge := func(name string) float64 { return d.metrics[0].Gauge(d.t, name) }
	records := d.openStore()
	pauseFor := func(duration time.Duration) {
		p := status.Pause{Topic: d.topic, ID: duration.String(), For: duration}
		d.must(records.PutMetadata(d.t.Context(), []store.Metadata{p.Metadata(status.GroupName{Name: d.group})}))
	}

	d.produce(d.t, "K", `--body={"no":"A1"}`)
	d.produce(d.t, "K", `--body={"no":"A2"}`)
	for _, line := range []string{"ls --status retrying", "get --timeout 0 A1", "stuck --older-than 1s"} {
		d.t.Logf("$ dedupctl %s\n%s", line, d.operator().awaits(line, "the bank is closed"))
	}
	wait.Until(d.t, "a queue is blocked", func() bool { return !ordered || gauge("dedup_queue_blocked_seconds") > 0 })
	firstchecks.CheckAlerts(d.t, d.metrics, []string{"DedupNotStarted"})

	pauseFor(time.Hour)
	wait.Until(d.t, "the topic is paused", func() bool { return gauge("dedup_paused") == 1 })
	d.send("B", "--count=10")
	wait.Until(d.t, "no clock of an alert is running", func() bool { // CheckAlerts keeps each gauge constant.
		return gauge("dedup_queue_blocked_seconds") == 0 && gauge("dedup_longest_run_seconds") == 0
	})
	firstchecks.CheckAlerts(d.t, d.metrics, []string{"DedupPaused"})

	bankIsUp.Store(true)
	pauseFor(0)
	d.awaitDeliveries(12)
	if paused := gauge("dedup_paused"); paused != 0 {
		d.t.Errorf("got dedup_paused %v after the backlog has run, want 0", paused)
	}
}
