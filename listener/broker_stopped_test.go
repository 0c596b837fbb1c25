package listener_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// These variables make the test binary a consumer that prints what it gets and does. The doomed one
// hangs in the orders "last-…".
const (
	counterTask = "LISTENER_TEST_COUNTER"
	doomedTask  = "LISTENER_TEST_DOOMED"
)

func (p place) joinAndCount() error {
	records, err := p.openRecords()
	if err != nil {
		return err
	}
	_, err = newMember(p, "counter", records, listener.Options{BatchSize: 16}, func(m *member) error {
		go m.Watch(context.Background())
		each := m.Each(func(_ context.Context, m *primitive.MessageExt) error {
			if os.Getenv(doomedTask) != "" && strings.HasPrefix(m.GetKeys(), "last") {
				fmt.Println("hangs", m.GetKeys())
				select {}
			}
			time.Sleep(100 * time.Millisecond)
			fmt.Println("ran", m.GetKeys())
			return nil
		})
		return m.client.Subscribe(p.Topic, consumer.MessageSelector{},
			func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
				result, err := each(ctx, msgs...)
				for _, m := range msgs {
					if result != success {
						fmt.Println("back", m.OffsetMsgId)
					}
					fmt.Println(map[bool]string{true: "first", false: "retry"}[m.ReconsumeTimes == 0], m.OffsetMsgId)
				}
				return result, err
			})
	})
	return err
}

// printed counts the lines of a kind, and how many of them differ.
func printed(kind string, by []*victim) (all, different int) {
	seen := map[string]bool{}
	for _, v := range by {
		for _, line := range v.running() {
			if strings.HasPrefix(line, kind) {
				all, seen[line] = all+1, true
			}
		}
	}
	return all, len(seen)
}

// Without this library a handler that never fails runs once for each first delivery, and there are no
// retries. So the duplicates that were stopped are the first deliveries less the runs.
func TestBrokerDuplicatesStoppedEqualACounterOutside(t *testing.T) {
	t.Parallel()
	s, server := newScene(t, realBroker, 4), testserver.Redis(t)
	s.keepRecordsIn(server.Addr())
	a, _ := admin.New(s.records, admin.Options{})
	task, _ := json.Marshal(s.place)
	var fleet []*victim
	join := func(as string) { fleet = append(fleet, s.startProcess(as+"="+string(task))) }
	sent := 0
	send := func(prefix string, orders, copies int) {
		for i := 0; i < orders; i += 4 {
			for again := range copies { // a copy shares its batch with new orders
				s.sendTogether(fmt.Sprint(prefix, i), fmt.Sprint(prefix, i+1), fmt.Sprint(prefix, i+2+again))
				sent += 3
			}
		}
	}
	// A delivery that the client abandons when its queue moves may be missed, and a retry that the broker
	// itself repeats may count again. Without these two the counts must be equal.
	agree := func(after string, abandons bool) {
		figure, since := "", time.Now()
		defer func() { t.Logf("figure: after %s: %s", after, figure) }()
		eventually(t, "the counts agree", func() bool {
			time.Sleep(100 * time.Millisecond)
			firsts, messages := printed("first", fleet)
			retries, copies := printed("retry", fleet)
			backs, _ := printed("back", fleet)
			runs, _ := printed("ran", fleet)
			stats, _ := a.Stats(t.Context(), time.Time{})
			c, twice, open := stats.Total, retries-copies, backs-copies
			if now := fmt.Sprintf("%d outside, %+v; %d abandoned, %d repeated", firsts-runs, c, open, twice); now != figure {
				figure, since = now, time.Now()
			}
			quiet := open <= 0 || abandons && time.Since(since) > 8*time.Second
			off := int(c.Prevented) - (firsts - runs)
			return quiet && messages >= sent && int(c.Ran+c.Skipped+c.Deferred) >= firsts+retries &&
				off >= -open-twice && off <= twice
		})
	}

	join(doomedTask)
	send("early", 200, 2)
	agree("resends", false)

	server.Pause()
	send("waiting", 100, 2)
	time.Sleep(20 * time.Second)
	server.Resume()
	agree("an outage", false)

	time.Sleep(6 * time.Second) // the client saves its offsets, so that no retry is repeated
	send("early", 40, 1)
	agree("late resends", false)
	send("last", 4, 1)
	eventually(t, "the consumer hangs", func() bool { n, _ := printed("hangs", fleet); return n > 0 })
	fleet[0].kill()
	join(counterTask)
	agree("a kill and its rebalance", false)

	send("busy", 400, 1)
	join(counterTask)
	send("more", 400, 1)
	agree("a rebalance under load", true)
}
