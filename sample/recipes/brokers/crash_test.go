package brokers_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

const (
	childVariable      = "DEDUP_TEST_BROKERS_CHILD"
	shortLeaseVariable = "DEDUP_TEST_BROKERS_SHORT_LEASE"
)

// child holds the settings of a consumer process.
type child struct {
	Broker         location
	Redis, Journal string
	shortLease     bool // for a process that will be killed, so that its keys are soon free
}

func TestNoOrderIsLostOrRepeatedThroughKillsAndAnOutage(t *testing.T) {
	onBothBrokers(t, func(t *testing.T, d driver) {
		records := testserver.Redis(t, "--appendonly", "yes", "--appendfsync", "no")
		events := newJournal(t)
		consumer := child{Broker: d.where(), Redis: records.Addr(), Journal: events.file.Name(), shortLease: true}
		sent := map[string]int{}
		send := func(order string) {
			sent[order]++
			d.send(order)
		}
		sendOrders := func(from, to int) {
			for i := from; i < to; i++ {
				send(fmt.Sprint(i))
				switch i % 10 { // Half of the duplicates follow their order at once, and the others come much later.
				case 0:
					send(fmt.Sprint(i))
				case 5:
					send(fmt.Sprint(i / 2))
				}
			}
		}

		// The poison message comes before the kills, because a killed run would change its number of runs.
		kill := consumer.start(t)
		sendOrders(0, 200)
		events.await("run 199", 1)
		records.Kill()
		send("poison")
		events.await("deferred poison", 1)
		records.Restart()
		awaitDeadLetters(t, d, 1)
		kill()

		for from := 200; from < 800; from += 200 {
			interrupted := fmt.Sprint("interrupted-", from)
			sendOrders(from, from+100)
			send(interrupted)
			sendOrders(from+100, from+200)
			kill := consumer.start(t)
			events.await("hanging "+interrupted, 1)
			kill()
		}

		consumer.shortLease = false
		consumer.start(t)
		consumer.start(t)
		send("slow")
		sendOrders(800, 1000)
		for order, messages := range sent {
			if order != "poison" {
				events.await("done "+order, messages)
			}
		}
		if got := d.deadLetters(); got < 1 || got > 2 {
			t.Errorf("got %d dead letters, want 1, or 2 if the first kill came before the acknowledgement", got)
		}
		await(t, "an empty queue", func() bool { return d.undelivered() == 0 })
		events.want("run poison", attempts)
		events.want("run slow", 1)
		events.add("fixed")
		d.moveBack()
		events.await("done poison", 1)
		events.want("run poison", attempts+1)
		awaitDeadLetters(t, d, 0)
		checkOrderOfEvents(t, events)
	})
}

// checkOrderOfEvents checks that each order was charged before it was done, and did not run afterward.
func checkOrderOfEvents(t *testing.T, events journal) {
	seen := map[string]int{}
	totals := map[string]int{}
	for _, line := range events.lines() {
		event, order, _ := strings.Cut(line, " ")
		switch {
		case event == "run" && seen["done "+order] > 0:
			t.Errorf("order %s ran again after it was recorded", order)
		case event == "done" && seen["charged "+order] == 0:
			t.Errorf("order %s is done without a charge", order)
		case event == "charged" && seen[line] > 0:
			totals["repeated"]++
		}
		seen[line]++
		totals[event]++
	}
	t.Logf("%d runs; %d charges, of which %d repeat an unrecorded one; %d deferred deliveries",
		totals["run"], totals["charged"], totals["repeated"], totals["deferred"])
}

// start starts a consumer process, and returns a function that sends it SIGKILL.
func (c child) start(t *testing.T) (kill func()) {
	settings, err := json.Marshal(c)
	check(t, err)
	cmd := exec.Command(os.Args[0], "-test.run=^TestChildProcess$")
	cmd.Env = append(os.Environ(), childVariable+"="+string(settings), fmt.Sprint(shortLeaseVariable, "=", c.shortLease))
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	_, err = cmd.StdinPipe()
	check(t, err)
	check(t, cmd.Start())
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		if err := cmd.Wait(); cmd.ProcessState.Exited() {
			t.Errorf("a consumer has ended by itself: %v", err)
		}
	})
	t.Cleanup(kill)
	return kill
}

// TestChildProcess is the main function of a consumer process.
func TestChildProcess(t *testing.T) {
	if os.Getenv(childVariable) == "" {
		return
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // The pipe ends when the parent dies.
		os.Exit(1)
	}()
	logging.Disable() // go-redis would log every failed connection of the outage.
	var c child
	check(t, json.Unmarshal([]byte(os.Getenv(childVariable)), &c))
	events := openJournal(t, c.Journal)
	records, err := redisstore.New(redis.NewClient(&redis.Options{Addr: c.Redis}), redisstore.Options{})
	check(t, err)
	check(t, events.consume(t.Context(), c.Broker.connect(t), records, 4, func(_ context.Context, order string) error {
		switch {
		case order == "poison" && events.count("fixed") == 0:
			return errDeclined
		case order == "slow":
			time.Sleep(tooLong)
		case strings.HasPrefix(order, "interrupted") && events.count("hanging "+order) == 0:
			events.add("hanging " + order)
			select {}
		}
		events.add("charged " + order)
		return nil
	}))
}
