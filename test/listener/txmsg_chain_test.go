package listener

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	clientproducer "github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// chain is an environment of two steps: orders are booked, then shipped. Both are rows
// of one table, which no index keeps copies out of.
type chain struct {
	*testEnv
	*shop
	t       *testing.T
	records store.Store      // of the members that join from now on
	options listener.Options // of the members that book
	next    string           // the topic of the second step

	mu        sync.Mutex
	halves    int                 // guarded by mu: stored by the broker
	arrived   map[string][]string // guarded by mu: ids of the transactions that brought an order to the second step
	responses map[string][]state  // guarded by mu: the check-back responses for each transaction
}

type state = primitive.LocalTransactionState

// txUnknown makes the broker ask again how a transaction ended. The versions of the client spell its name differently.
const txUnknown = primitive.RollbackMessageState + 1

func newChain(t *testing.T, on brokerKind) *chain {
	t.Helper()
	c := &chain{t: t, arrived: map[string][]string{}, responses: map[string][]state{}}
	if on == inProcess {
		c.shop, c.records = openFileShop(t)
	} else {
		c.shop, c.records = openShop(t)
	}
	c.testEnv = newEnv(t, on, 4)
	c.next = c.Topic + "-next"
	c.createTopic(c.next, 2)
	c.createGroup(c.Group + "-next")
	return c
}

// openFileShop is a shop without a server.
func openFileShop(t *testing.T) (*shop, *sqlitestore.Store) {
	t.Helper()
	db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "shop.db")+"?_pragma=busy_timeout(120000)")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() }) // the file goes, too
	records, err := sqlitestore.New(t.Context(), db, sqlitestore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = records.Close() }) // It holds a connection, and Windows cannot delete an open file.
	s := &shop{t: t, db: db, orders: "orders"}
	s.execute("CREATE TABLE orders (id BLOB NOT NULL)")
	return s, records
}

// rows is how many rows there are of a step.
func (c *chain) rows(id string) int {
	c.t.Helper()
	return c.number("SELECT COUNT(*) FROM " + c.orders + " WHERE id = '" + id + "'")
}

func (c *chain) insert(ctx context.Context, tx *sql.Tx, id string) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO "+c.orders+" VALUES (?)", id)
	return err
}

// book is the first step.
func (c *chain) book(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) ([]*primitive.Message, error) {
	err := c.insert(ctx, tx, "book "+m.GetKeys())
	return []*primitive.Message{order(c.next, m.GetKeys())}, err
}

// books adds a member that runs h as the first step. A mute member reports no outcome until the broker checks back.
func (c *chain) books(h txmsg.Handler, mute bool) {
	c.t.Helper()
	c.testEnv.records = c.records
	c.joinWith(c.options, func(m *member) error {
		out, err := txmsg.New(m.DedupConcurrentListener)
		if err != nil {
			return err
		}
		p, err := c.newOut(recordingListener{out, c, mute})
		if err != nil {
			return err
		}
		// The client waits only six seconds for a route, whatever its options say.
		wait.UntilSuccess(c.t, "start the producer", func() error { return out.Start(c.t.Context(), p, c.next) })
		c.t.Cleanup(func() { pushtest.Shutdown(p) })
		if c.options.BatchSize > 1 {
			return m.client.Subscribe(c.Topic, consumer.MessageSelector{}, m.TxBatch(out.WrapBatch(p, forEachMessage(h))))
		}
		return m.client.Subscribe(c.Topic, consumer.MessageSelector{}, m.Tx(out.Wrap(p, h)))
	})
}

func forEachMessage(h txmsg.Handler) func(context.Context, *sql.Tx, []*primitive.MessageExt) ([]*primitive.Message, error) {
	return func(ctx context.Context, tx *sql.Tx, msgs []*primitive.MessageExt) (all []*primitive.Message, _ error) {
		for _, m := range msgs {
			next, err := h(ctx, tx, m)
			if err != nil {
				return nil, err
			}
			all = append(all, next...)
		}
		return all, nil
	}
}

// recordingListener notes what the listener of a producer says.
type recordingListener struct {
	primitive.TransactionListener
	c    *chain
	mute bool
}

func (k recordingListener) ExecuteLocalTransaction(m *primitive.Message) state {
	if m.GetKeys() != "" { // else it was sent to be known
		k.c.mu.Lock()
		k.c.halves++
		k.c.mu.Unlock()
	}
	response := k.TransactionListener.ExecuteLocalTransaction(m)
	if k.mute {
		return txUnknown
	}
	return response
}

func (k recordingListener) CheckLocalTransaction(m *primitive.MessageExt) state {
	response := k.TransactionListener.CheckLocalTransaction(m)
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	k.c.responses[m.TransactionId] = append(k.c.responses[m.TransactionId], response)
	return response
}

// responded reports whether a check-back for the transaction got the given response.
func (c *chain) responded(id string, response state) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Contains(c.responses[id], response)
}

// stored is how many halves the broker has stored.
func (c *chain) stored() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.halves
}

// newOut returns a producer with an instance name of its own. A member that starts again creates a second producer,
// and the client rejects two of one group in the same instance.
func (p deployment) newOut(l primitive.TransactionListener) (rocketmq.TransactionProducer, error) {
	return rocketmq.NewTransactionProducer(l,
		clientproducer.WithNsResolver(primitive.NewPassthroughResolver([]string{p.NameServer})),
		clientproducer.WithGroupName(p.Group+"-out"), clientproducer.WithInstanceName(store.NewOwner().String()),
		clientproducer.WithRetry(1), clientproducer.WithSendMsgTimeout(p.timeout(3*time.Second)),
	)
}

// ships adds a consumer for the second step.
func (c *chain) ships() {
	c.t.Helper()
	p := c.deployment
	p.Group += "-next"
	m, err := newMember(p, "ships", c.records, listener.Options{}, func(m *member) error {
		return pushtest.SubscribeWrapped(m.client, c.next,
			m.Tx(func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
				return c.insert(ctx, tx, "ship "+m.GetKeys())
			}), noting(c.note))
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { c.leave(m) })
}

// note notes which transaction brought a message.
func (c *chain) note(m *primitive.MessageExt) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id := m.TransactionId; !slices.Contains(c.arrived[m.GetKeys()], id) {
		c.arrived[m.GetKeys()] = append(c.arrived[m.GetKeys()], id)
	}
}

// transactions are those that brought an order to the second step.
func (c *chain) transactions(id string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.arrived[id])
}

// shipped waits until all orders are shipped and wants each booked and shipped
// once, brought by one transaction.
func (c *chain) shipped(ids ...string) {
	c.t.Helper()
	wait.Until(c.t, "all is shipped", func() bool {
		return c.number("SELECT COUNT(DISTINCT id) FROM "+c.orders+" WHERE id LIKE 'ship %'") == len(ids)
	})
	for _, id := range ids {
		booked := c.rows("book " + id)
		shipped := c.rows("ship " + id)
		by := c.transactions(id)
		if booked != 1 || shipped != 1 || len(by) != 1 {
			c.t.Errorf("%s: got %d bookings and %d shipments by the transactions %v, want one of each",
				id, booked, shipped, by)
		}
	}
}

// noting returns a wrapper that passes each message to note before the callback gets it.
func noting(note func(*primitive.MessageExt)) func(listener.Callback) listener.Callback {
	return middleware(func(ctx context.Context, msgs []message, next listener.Callback) (consumeResult, error) {
		for _, m := range msgs {
			note(m)
		}
		return next(ctx, msgs...)
	}).around
}

// txFaultStore is a store whose transactions may be stopped before their commit and
// after it.
type txFaultStore struct {
	store.Store
	before, after func() error
}

func (b txFaultStore) Unwrap() store.Store { return b.Store }

func (b txFaultStore) Transact(ctx context.Context, r store.TxRequest,
	do func(context.Context, *sql.Tx, int) error) (store.ClaimResult, error) {
	v, err := b.Store.(store.Transactor).Transact(ctx, r, func(ctx context.Context, tx *sql.Tx, attempt int) error {
		if err := do(ctx, tx, attempt); err != nil {
			return err
		}
		return b.before()
	})
	if err == nil && v.State == store.Claimed {
		err = b.after()
	}
	return v, err
}

func (b txFaultStore) TransactBatch(ctx context.Context, requests []store.TxRequest,
	do func(context.Context, *sql.Tx, []int) error) ([]store.ClaimResult, error) {
	results, err := b.Store.(store.Transactor).TransactBatch(ctx, requests, func(ctx context.Context, tx *sql.Tx, granted []int) error {
		if err := do(ctx, tx, granted); err != nil {
			return err
		}
		return b.before()
	})
	if err == nil && len(requests) > 0 {
		err = b.after()
	}
	return results, err
}

func (txFaultStore) TransactStep(context.Context, store.Key, store.Owner, func(context.Context, *sql.Tx) (store.Steps, error)) error {
	return errors.ErrUnsupported
}

func finished(e dedup.Event) bool { return e.Outcome.Finished() }
