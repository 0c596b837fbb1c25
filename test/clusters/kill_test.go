//go:build unix

package clusters

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// ledger is what the handlers have done.
type ledger struct {
	runs, running, overlaps tally
}

func (l *ledger) work(id string) {
	l.runs.add(id, 1)
	if l.running.add(id, 1) > 1 {
		l.overlaps.add(id, 1)
	}
	time.Sleep(5 * time.Millisecond) // This gives a duplicate time to arrive.
	l.running.add(id, -1)
}

// kinds are the kinds of handlers.
var kinds = []struct {
	name     string
	books    bool // It writes a row in a transaction.
	ships    bool // It runs in that transaction and sends a message. Only one of its runs commits.
	callback func(*member, *ledger) listener.Callback
}{
	{"plain", false, false, func(m *member, l *ledger) listener.Callback {
		return m.listener.Each(func(_ context.Context, order *primitive.MessageExt) error {
			l.work(order.GetKeys())
			return nil
		})
	}},
	{"transactions", true, true, func(m *member, l *ledger) listener.Callback {
		return m.withOutbox(m.out,
			func(ctx context.Context, tx *sql.Tx, order *primitive.MessageExt) ([]*primitive.Message, error) {
				l.work(order.GetKeys())
				return m.book(ctx, tx, order)
			})
	}},
	{"steps", true, false, func(m *member, l *ledger) listener.Callback {
		return m.listener.Each(func(ctx context.Context, order *primitive.MessageExt) error {
			_, err := dedup.Step(ctx, "charge", func(context.Context) (bool, error) {
				l.work(order.GetKeys())
				return true, nil
			})
			if err != nil {
				return err
			}
			_, err = dedup.StepTx(ctx, "book", func(ctx context.Context, tx *sql.Tx) (bool, error) {
				_, err := m.book(ctx, tx, order)
				return true, err
			})
			return err
		})
	}},
}

// Each of three consumers writes through its own node, and gets every order at about the same time as the others. For
// each kind of handler, another node is killed. Its consumer goes on through the next node.
func TestNoOrderIsLostWhenANodeIsKilled(t *testing.T) {
	const orders = 1000
	const consumers = 3
	for victim, kind := range kinds {
		t.Run(kind.name, func(t *testing.T) {
			onEveryEngine(t, func(t *testing.T, d *database) {
				pid := d.pidOf(victim)
				s := newShop(d, consumers)
				var l ledger
				var m *member
				var balancers []*testserver.Proxy
				for i := range consumers {
					balancers = append(balancers, testserver.NewProxy(t, s.node(i)))
					m = s.newMember(i, s.open(balancers[i].Addr()))
					m.start(kind.callback(m, &l))
				}
				s.ship()
				var sender sync.WaitGroup
				t.Cleanup(sender.Wait)
				sender.Go(func() {
					for i := 0; i < orders && !t.Failed(); i++ {
						if err := s.send(fmt.Sprint("A", i)); err != nil {
							t.Error(err)
						}
					}
				})

				wait.UntilCount(t, "a quarter of the orders to run", orders/4, func() int { return l.runs.keys(1) })
				must(t, syscall.Kill(pid, syscall.SIGKILL))
				killed := time.Now()
				ranBefore := l.runs.keys(1)
				balancers[victim].Redirect(s.node(victim + 1))
				s.restart(victim)
				restart := time.Since(killed)
				balancers[victim].Redirect(s.node(victim))

				wait.UntilCount(t, "all acknowledgements", orders, func() int { return s.finished.keys(consumers) })
				repeats := l.runs.total() - l.runs.keys(1)
				t.Logf("figure: orders=%d ran_before_kill=%d restart=%.0fs repeats=%d overlaps=%d",
					l.runs.keys(1), ranBefore, restart.Seconds(), repeats, l.overlaps.total())
				if l.runs.keys(1) != orders || ranBefore == orders {
					t.Errorf("%d orders ran, %d of them before the kill; want %d, and fewer", l.runs.keys(1), ranBefore, orders)
				}
				if !kind.ships && repeats > consumers*handlers {
					t.Errorf("got %d repeats, want at most those that the kill has interrupted", repeats)
				}
				if kind.books {
					s.wantOneRowEach(orders)
				}
				if kind.ships {
					m.awaitShipments(orders)
				}
			})
		})
	}
}

// pidOf returns the process ID of a node. It skips the test unless scripts/services.sh has started that node.
func (d *database) pidOf(node int) (pid int) {
	process := d.processes[node%len(d.processes)]
	text, err := os.ReadFile(filepath.Join("../../.services/matrix", os.Getenv("DEDUP_SERVICES_ENTRY"), process, "pid"))
	if err != nil {
		d.t.Skip("SKIPPED: this test kills a server; run scripts/test.sh long clusters")
	}
	_, err = fmt.Sscan(string(text), &pid)
	must(d.t, err)
	return pid
}

// restart starts a killed node again, and waits until it works.
func (d *database) restart(node int) {
	wait.Until(d.t, "the killed node has ended", func() bool { return d.connect(node).Ping() != nil })
	if out, err := exec.Command("../../scripts/services.sh", "up").CombinedOutput(); err != nil {
		d.t.Fatalf("services.sh up: %v\n%s", err, out)
	}
}

// awaitShipments waits for the outgoing message of every order.
func (m *member) awaitShipments(orders int) {
	wait.UntilCount(m.t, "every outgoing message", orders, func() int { return m.shipped.keys(1) })
	if got := m.shipped.keys(1); got != orders {
		m.t.Errorf("got outgoing messages of %d orders, want %d", got, orders)
	}
	m.t.Logf("figure: outgoing=%d published_again=%d", orders, m.shipped.total()-orders)
}
