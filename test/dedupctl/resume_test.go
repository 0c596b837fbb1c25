//go:build unix

package dedupctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
)

func TestInterruptedReplayIsRetryingAndRerunFinishesIt(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, s fixture) {
		w := &world{fixture: s, t: t}
		w.edit("kafka: {", "kafka: {order: none, ")
		w.consumer = w.consume(t, `test -e fixed || exit 65; echo $DEDUP_KEY >>charges`)
		w.produce(t, "K", "--count=6")
		w.awaitDeadLetters(t, 6)
		w.write(t, "fixed", "")
		w.consumer.signal(t, syscall.SIGSTOP) // It stays a member of its group.

		const replay = "replay --status dead -y --reason=fixed "
		first := call(t, nil, strings.Fields(replay+"--rate 1 -c "+w.file)...)
		first.says(t, "dedup: change")
		first.signal(t, syscall.SIGINT)
		<-first.ended
		second := w.run(replay + "--wait 1s")
		matches(t, second, `sent at 20.*, not yet run`, `6 sent, not yet run`)
		if sends := strings.Count(first.stderr.String()+second, "dedup: change"); sends != 6 {
			t.Errorf("got %d sends, want 6; the second command says\n%s", sends, second)
		}

		key := w.await("ls --status retrying", `\n(\S+) +retrying`)[1]
		id := key[strings.LastIndex(key, ":")+1:]
		all := w.run("get "+id) + w.run("stuck") + w.run("audit") + w.run("dismiss -y --reason=r "+id) + w.overviewText()
		t.Log(second, all)
		matches(t, all, `replay: +sent at 20.*, not yet run`, `Stuck: retrying: 6\n`, `retrying: +6`, `may still run`,
			`Retrying after a replay: 6`)
		for _, wrong := range []string{"will not be retried", "need no replay", "without this library", "1 of 1 changed"} {
			if strings.Contains(second+all, wrong) {
				t.Errorf("the tool says %q", wrong)
			}
		}

		w.consumer.signal(t, syscall.SIGCONT)
		w.await("ls --status done", `(?s)(\bdone\b.*){6}`)
		if got := strings.Fields(w.read("charges")); len(got) != 6 || len(slices.Compact(slices.Sorted(slices.Values(got)))) != 6 {
			t.Errorf("got the charges %v, want each order once", got)
		}
	})
}

// stageDeadLetters starts a consumer, lets it dead-letter n orders, and then fixes its handler. It returns a function
// that reports how many orders have run since, and how many runs that took.
func (d *deployment) stageDeadLetters(n int) (count func() (orders, runs int)) {
	var fixed atomic.Bool
	var failures atomic.Int64
	var mu sync.Mutex // guards ran
	var ran []string
	d.edit("key: keys", "key: 'json:no'", "kafka: {", "kafka: {order: none, ")
	d.kafkaOrder = kafkalistener.OrderNone
	d.work = func(ctx context.Context) error {
		if !fixed.Load() {
			failures.Add(1)
			return dedup.Permanent(errors.New("bug"))
		}
		mu.Lock()
		defer mu.Unlock()
		running, _ := dedup.FromContext(ctx) // A handler always has one.
		ran = append(ran, running.Key.ID)
		return nil
	}
	d.start()
	// The command prints nothing until it ends, so the consumer shows its progress.
	producer := d.startProducer(d.t, "K", `--body={"no":"{key}"}`, fmt.Sprint("--count=", n))
	wait.UntilCount(d.t, "all orders to fail", n, func() int { return int(failures.Load()) })
	producer.exits(d.t, 0)
	wait.Until(d.t, "all dead letters are listed and queued", func() bool {
		out := d.operator().run("replay --status dead --dry-run")
		return strings.Contains(out, fmt.Sprintf("%d of %d would be changed", n, n))
	})
	fixed.Store(true)
	return func() (orders, runs int) {
		mu.Lock()
		defer mu.Unlock()
		return len(slices.Compact(slices.Sorted(slices.Values(ran)))), len(ran)
	}
}

func TestALargeReplayThatIsInterruptedRunsEachOrderOnce(t *testing.T) {
	t.Parallel()
	n := tier.Pick(120, 120, 5000)
	signals := []syscall.Signal{syscall.SIGINT}
	if tier.Current() == tier.Long { // The locks of a killed command last 30 seconds.
		signals = append(signals, syscall.SIGKILL)
	}
	onEveryBroker(t, func(t *testing.T, s fixture) {
		d := newDeployment(t, s)
		d.useMySQL()
		count := d.stageDeadLetters(n)
		replay := "replay --status dead -y --reason=fixed --wait 2m --change-log " + filepath.Join(s.dir, "changes")
		changes := func() int { return strings.Count(s.read("changes"), "fixed") }
		for i, signal := range signals {
			p := call(t, nil, strings.Fields(fmt.Sprint(replay, " --rate ", min(n/20, 100), " -c ", s.file))...)
			wait.UntilCount(t, "another quarter of the orders to be sent", (i+1)*n/4, changes)
			p.signal(t, signal)
			<-p.ended
			t.Logf("%v after %d changes:\n%s", signal, changes(), &p.stderr)
		}
		d.withFile(t).says(replay, 0)
		d.withFile(t).says("replay --status dead --dry-run", 1, "no matching open dead letter")
		if orders, runs := count(); orders != n || runs != n {
			t.Errorf("got %d runs of %d orders, want one run of each of %d", runs, orders, n)
		}
		t.Logf("%d changes, %d finished deliveries", changes(), d.finished.Load())
	})
}

func TestGetShowsTheNoteOfAColleague(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, s fixture) {
		w := &world{fixture: s, t: t}
		w.edit("kafka: {", "kafka: {order: none, ")
		w.start()
		w.serve()
		shows := func(note string) {
			t.Helper()
			message := w.await("get K", `\n(\S+) +20\d\d-.* (\S+::K)\n`)
			for _, name := range []string{"K", message[2], message[1]} {
				matches(t, w.run("get "+name), note+` \(20\d\d-`)
				matches(t, visitor{T: t}.text(http.Get(w.site+"find?q="+name)), note)
			}
		}
		w.reach("dead", "reject")
		w.awaitDeadLetters(t, 1)
		w.says(t, 0, "dismiss K -y --reason=unwanted", "1 of 1")
		shows(`dismiss by \S+: unwanted`)
		w.write(t, "fixed", "")
		w.says(t, 0, "replay K --force -y --reason=wanted", "1 of 1")
		shows(`replay by \S+: wanted`)
		w.says(t, 0, "forget K --force -y --reason=refunded", "1 of 1")
		shows(`forget by \S+: refunded`)
		matches(t, w.run("get K --verbose"), `refunded`, `A record may have expired`)
	}, "key: keys", "key: 'json:no'")
}
