// Package killtest kills a consumer under load, again and again, and checks that every message that it had
// acknowledged has a record. Use this when you test the listener of a broker.
package killtest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// Handle is the handler of the consumer's process. It reports the run to the test on standard output.
func Handle(id []byte, partition int, offset int64) error {
	_, err := fmt.Printf("run %s %d %d\n", id, partition, offset)
	time.Sleep(rand.N(10 * time.Millisecond))
	return err
}

// Observe is the observer of the consumer's process. It is called before the broker's client learns the
// result, so no message is acknowledged that it has not reported.
func Observe(_ context.Context, e dedup.Event) {
	if e.Outcome.Finished() {
		fmt.Printf("acknowledged %s 0 0\n", e.Key.ID)
	}
}

// Handlers is how many handlers the consumer's process may run concurrently.
const Handlers = 8

// Distant returns a store for the consumer's process whose claims take long enough to be sent early.
func Distant(s store.Store) store.Store {
	report := func(k store.Key) { fmt.Printf("early %s 0 0\n", k.ID) }
	return &flakystore.Distant{Store: s, RoundTrip: 2 * time.Millisecond, OnEarly: report}
}

// Patient is a store for the consumer's process whose check at the start may take [wait.Limit]. The check makes many
// round trips, and one that times out on a busy machine would end the process. Longer timeouts would also change how
// the consumer behaves in an outage.
type Patient struct{ *redisstore.Store }

// Check repeats the store's check while it times out.
func (s Patient) Check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wait.Limit)
	defer cancel()
	for {
		err := s.Store.Check(ctx)
		if timeout, ok := errors.AsType[net.Error](err); !ok || !timeout.Timeout() || ctx.Err() != nil {
			return err
		}
	}
}

// outageTime is how long the store is down before a kill. It outlasts an early claim and the timeout of a store call.
const outageTime = 1500 * time.Millisecond

// Case is a consumer group on a broker.
type Case struct {
	Env          string // NAME=value, which makes the test binary a consumer with Handle and Observe
	Group, Topic string
	Records      store.Inspector
	Send         func(ids ...string) // sends a message for each id, with the id as its body and business key
	Ordered      bool                // the messages of a partition run one after another

	// Outage is optional. It cuts the consumer off from its store, or connects it again. Each kill then follows an
	// outage, and counts only if it leaves an early claim whose handler has not started.
	Outage func(down bool)
}

// backlog is how many messages have not run yet when a consumer starts.
const backlog = 200

// Run kills 3 consumers, or 50 in the long tier, and has one more finish the rest. Only one lives at a
// time, so that no other can write a missing record before the check.
func Run(t *testing.T, c Case) {
	want := tier.Pick(3, 3, 50)
	if c.Outage != nil {
		want = tier.Pick(1, 1, 20)
	}
	h := history{Case: c, t: t, ran: map[string]bool{}, acknowledged: map[string]bool{}, newest: map[int]int64{}}
	sent := 0
	kills := 0
	underLoad := 0
	for ; underLoad < want; kills++ {
		if kills > 5*want+20 {
			t.Fatalf("only %d of %d kills interrupted a run", underLoad, kills)
		}
		var ids []string
		for ; sent < len(h.ran)+backlog; sent++ {
			ids = append(ids, fmt.Sprintf("%c-%d", 'a'+sent%26, sent)) // the letter spreads the keys over partitions
		}
		c.Send(ids...)
		interrupted := h.consume(len(h.acknowledged) + backlog/8 + rand.IntN(backlog/4))
		if interrupted {
			underLoad++
		}
	}
	h.Outage = nil
	h.consume(sent)
	t.Logf("figure: messages=%d kills=%d under_load=%d acknowledged_without_record=%d repeats=%d wrong_repeats=%d "+
		"most_interrupted=%d", sent, kills, underLoad, h.unrecorded, h.repeats, h.wrongRepeats, h.mostInterrupted)
	if h.mostInterrupted > Handlers {
		t.Errorf("a kill left %d runs without a record, want at most %d", h.mostInterrupted, Handlers)
	}
}

// history collects the runs and acknowledgements that the consumer processes of one test have reported.
type history struct {
	Case
	t                 *testing.T
	ran, acknowledged map[string]bool
	newest            map[int]int64 // for each partition, the highest offset that has run

	unrecorded, repeats, wrongRepeats, mostInterrupted int
}

// consume starts a consumer process and kills it once the total of acknowledged messages reaches the goal. It then
// checks that each acknowledged message has a record, and reports whether the kill interrupted a handler.
func (h *history) consume(goal int) (interrupted bool) {
	process := exec.Command(os.Args[0])
	process.Env = append(os.Environ(), h.Env)
	process.Stderr = os.Stderr
	out, err := process.StdoutPipe()
	if err == nil {
		_, err = process.StdinPipe() // the consumer exits when its standard input closes, so keep it open
	}
	if err == nil {
		err = process.Start()
	}
	if err != nil {
		h.t.Fatal(err)
	}
	kill := time.AfterFunc(wait.Limit, func() { _ = process.Process.Kill() })
	defer kill.Stop()
	var fresh []string
	running := map[string]bool{}
	early := map[string]bool{}
	started := map[int]bool{}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		var what, id string
		var partition int
		var offset int64
		if _, err := fmt.Sscan(lines.Text(), &what, &id, &partition, &offset); err != nil {
			h.t.Errorf("the consumer printed %q: %v", lines.Text(), err)
			continue
		}
		if what == "early" {
			early[id] = true
			continue
		}
		if what == "run" {
			delete(early, id)
			h.noteRun(id, partition, offset, !started[partition])
			running[id] = true
			started[partition] = true
			continue
		}
		delete(running, id)
		if h.acknowledged[id] {
			continue
		}
		h.acknowledged[id] = true
		fresh = append(fresh, id)
		switch {
		case len(h.acknowledged) < goal:
			kill.Reset(wait.Limit)
		case len(h.acknowledged) > goal:
		case h.Outage != nil:
			h.Outage(true)
			defer h.Outage(false)
			kill.Reset(outageTime)
		default:
			kill.Reset(rand.N(5 * time.Millisecond))
		}
	}
	err = process.Wait()
	h.mostInterrupted = max(h.mostInterrupted, len(running))
	if len(h.acknowledged) < goal {
		h.t.Fatalf("the consumer ended (%v) with %d messages acknowledged, want %d", err, len(h.acknowledged), goal)
	}
	for _, id := range fresh {
		if r, err := h.record(id); r.Status != store.StatusDone {
			h.unrecorded++
			h.t.Errorf("%s was acknowledged, but its record is %v (%v)", id, r.Status, err)
		}
	}
	return len(running) > 0 && (h.Outage == nil || h.isAnyClaimed(early))
}

func (h *history) isAnyClaimed(ids map[string]bool) bool {
	for id := range ids {
		if r, _ := h.record(id); r.Status == store.StatusRunning {
			return true
		}
	}
	return false
}

// record reads the record of a key. It retries after errors, because the store's short timeouts can expire on a busy
// machine.
func (h *history) record(id string) (store.Record, error) {
	for end := time.Now().Add(wait.Limit); ; time.Sleep(100 * time.Millisecond) {
		r, err := h.Records.Get(h.t.Context(), store.Key{Application: h.Group, Topic: h.Topic, ID: id})
		if err == nil || errors.Is(err, store.ErrNoRecord) || time.Now().After(end) {
			return r, err
		}
	}
}

// noteRun records a handler run, and fails the test if the message was already acknowledged. In an ordered
// partition, only the newest message may run again, and only as the first message after a restart.
func (h *history) noteRun(id string, partition int, offset int64, first bool) {
	if h.ran[id] {
		h.repeats++
	}
	newest := h.newest[partition]
	if h.acknowledged[id] || (h.Ordered && (offset < newest || (h.ran[id] && !first))) {
		h.wrongRepeats++
		h.t.Errorf("%s ran again at offset %d; acknowledged before: %t, newest offset of its partition: %d",
			id, offset, h.acknowledged[id], newest)
	}
	h.ran[id] = true
	h.newest[partition] = max(newest, offset)
}
