package listener

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// publisherEnv is the environment variable that turns the test binary into a first-step consumer that is killed during
// the step. It holds a publisherTask as JSON.
const publisherEnv = "LISTENER_TEST_STEP"

// publisherTask is where a consumer runs the first step and stops, in a form that
// can be passed to another process.
type publisherTask struct {
	Deployment      deployment
	Orders, Records string // tables
	Next            string // topic
	Point           string // where it stops
}

// runPublisher prints the transaction id of the half message at the point where it
// stops. It ends with its standard input, should nobody kill it.
func runPublisher(task string) {
	var d publisherTask
	err := json.Unmarshal([]byte(task), &d)
	if err == nil {
		err = d.join()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // its end is all that matters
	os.Exit(0)
}

func (d *publisherTask) join() error {
	_, db, err := d.Deployment.openMySQL()
	if err != nil {
		return err
	}
	records, err := mysqlstore.New(db, mysqlstore.Options{Table: d.Records})
	if err != nil {
		return err
	}
	half := make(chan string, 1)
	at := func(point string) func() error {
		return func() error {
			if d.Point == point {
				fmt.Println(<-half)
				select {}
			}
			return nil
		}
	}
	c := &chain{shop: &shop{db: db, orders: d.Orders}, next: d.Next}
	s := txFaultStore{records, at(beforeCommit), at(afterCommit)}
	_, err = newMember(d.Deployment, "victim", s, listener.Options{}, func(m *member) error {
		out, err := txmsg.New(m.DedupConcurrentListener)
		if err != nil {
			return err
		}
		p, err := d.Deployment.newOut(halfReporter{out, half})
		if err == nil {
			err = p.Start()
		}
		if err != nil {
			return err
		}
		return m.client.Subscribe(d.Deployment.Topic, consumer.MessageSelector{}, m.Tx(out.Wrap(p, c.book)))
	})
	return err
}

// halfReporter reports the transaction ID of the stored half message.
type halfReporter struct {
	primitive.TransactionListener
	half chan<- string
}

func (l halfReporter) ExecuteLocalTransaction(m *primitive.Message) state {
	l.half <- m.TransactionId
	return l.TransactionListener.ExecuteLocalTransaction(m)
}

// Where a step may stop.
const (
	beforeCommit = "the half is stored, nothing is committed"
	afterCommit  = "all is committed, the broker has not been notified"
)

// A process that dies in its step leaves a half message. The broker asks another
// one, which finds out what became of it.
func TestTxMsgIsPublishedOnceIfItsProcessDies(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	for point, want := range map[string]state{
		beforeCommit: primitive.RollbackMessageState,
		afterCommit:  primitive.CommitMessageState,
	} {
		t.Run(point, func(t *testing.T) {
			t.Parallel()
			c := newChain(t, realBroker)
			c.MySQL = testserver.Shared(t, "DEDUP_TEST_MARIADB")
			v := c.startStep(point)
			c.send("A-1")
			wait.Until(t, "the process is there", func() bool { return len(v.running()) > 0 })
			half := v.running()[0]
			v.kill()
			c.Alone = true
			c.ships()
			c.books(c.book, false)
			c.shipped("A-1")
			wait.Until(t, "the broker has learned the end", func() bool { return c.responded(half, want) })
			if by := c.transactions("A-1"); len(by) != 1 || (by[0] == half) != (point == afterCommit) {
				t.Errorf("shipped by the transactions %v, that of the dead process is %s", by, half)
			}
		})
	}
}

// startStep starts a process that runs the first step and stops at the point.
func (c *chain) startStep(point string) *childProcess {
	c.t.Helper()
	task, err := json.Marshal(publisherTask{
		Deployment: c.deployment, Orders: c.orders, Records: strings.TrimSuffix(c.orders, "_o") + "_r", Next: c.next, Point: point,
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return c.startProcess(publisherEnv + "=" + string(task))
}
