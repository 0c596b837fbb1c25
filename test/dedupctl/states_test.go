//go:build unix

package dedupctl

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/tracker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/fakebroker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// changingCommands are the columns of keyStates. The command dead-letter changes no record itself: it sends a request
// to a consumer, so TestABlockedQueue of package anylistener has its states.
var changingCommands = []struct {
	name   string
	look   func(*stagedOrder) []admin.Entry
	change admin.Change
	leaves admin.Status // the status of the key after a success; "" for any
}{
	{"replay KEY", (*stagedOrder).byKey, admin.Change{Action: admin.Replay}, admin.Retrying},
	{"replay KEY --force", (*stagedOrder).byKey, admin.Change{Action: admin.Replay, Force: true}, admin.Retrying},
	{"replay --status dead", (*stagedOrder).byDeadLetter, admin.Change{Action: admin.Replay}, admin.Retrying},
	{"replay --from --force", (*stagedOrder).byAudit, admin.Change{Action: admin.Replay, Force: true}, ""},
	{"replay --from --never-ran", (*stagedOrder).byAudit, admin.Change{Action: admin.Replay, NeverRan: true}, admin.Retrying},
	{"dismiss", (*stagedOrder).byDeadLetter, admin.Change{Action: admin.Dismiss}, ""},
	{"release", (*stagedOrder).byKey, admin.Change{Action: admin.Release}, admin.Retrying},
	{"mark-done", (*stagedOrder).byKey, admin.Change{Action: admin.MarkDone}, admin.Done},
	{"forget", (*stagedOrder).byKey, admin.Change{Action: admin.Forget}, admin.Absent},
	{"forget --force", (*stagedOrder).byKey, admin.Change{Action: admin.Forget, Force: true}, admin.Absent},
	{"replay ID --never-ran", (*stagedOrder).byID, admin.Change{Action: admin.Replay, NeverRan: true}, admin.Retrying},
}

// keyStates has a row for each history of an order; stagedOrder.happen explains the events. Those after a slash happen
// between the command's read and its write. A cell is the command's result, which is ok, no or "already done",
// followed by the number of charges once the handler is fixed and all waiting deliveries have run. The cells are the
// same for a handler in a transaction. A replay is also ok if it leaves the message to an earlier one.
const keyStates = `
events                           | replay force  dead   from   never  dismiss release mark  forget force by-id
                                 | no0    ok1    no0    no0    ok1    no0     no0     ok0   no0    no0   no0
run-elsewhere                    | no1    ok2    no1    no1    ok2    no1     no1     ok1   no1    no1   no1
start                            | no1    no1    no1    no1    no1    no1     ok1     no1   no1    no1   no1
fail                             | no1    ok1    no1    no1    ok1    no1     no1     ok0   ok1    ok1   ok1
fail run-elsewhere               | no1    ok2    no1    no1    ok2    no1     no1     ok1   ok1    ok1   ok2
succeed                          | done1  ok2    no1    no1    done1  no1     no1     no1   no1    ok1   done1
succeed expire                   | no1    ok2    no1    no1    no1    no1     no1     ok1   no1    no1   no1
succeed forget                   | ok2    ok2    no1    no1    ok2    no1     no1     ok1   no1    no1   no1
succeed conflict                 | no1    ok2    no1    no1    done1  ok1     no1     no1   no1    ok1   no1
reject                           | ok1    ok1    ok1    no0    ok1    ok0     no0     ok0   ok0    ok0   ok1
exhaust                          | ok1    ok1    ok1    no0    ok1    ok0     no0     ok0   ok0    ok0   ok1
fail give-up                     | ok1    ok1    ok1    no0    ok1    ok0     no0     ok0   ok0    ok0   ok1
fail replay exhaust              | ok1    ok1    ok1    no1    ok1    ok0     no1     ok0   ok1    ok1   ok1
reject dismiss                   | no0    ok1    no0    no0    no0    no0     no0     ok0   ok0    ok0   no0
reject mark-done                 | done0  ok1    no0    no0    done0  no0     no0     no0   no0    ok0   done0
reject replay                    | ok1    ok1    ok1    ok1    ok1    no1     no1     ok0   ok1    ok1   ok1
reject replay run-elsewhere      | no1    ok2    no1    no1    no1    no1     no1     ok1   ok1    ok1   no1
reject replay start              | no1    no1    ok1    ok1    ok1    no1     ok1     no1   no1    no1   no1
reject replay fail               | no1    ok1    no1    no1    no1    no1     no1     ok0   ok1    ok1   no1
reject replay forget             | no1    ok1    no1    no1    ok1    no1     no1     ok0   no1    no1   no1
reject replay exhaust            | ok1    ok1    ok1    no0    ok1    ok0     no0     ok0   ok0    ok0   ok1
reject replay fail give-up       | ok1    ok1    ok1    no0    ok1    ok0     no0     ok0   ok0    ok0   ok1
reject resend fail               | no1    ok1    no1    no1    ok1    no1     no1     ok0   ok1    ok1   ok1
reject resend fail run-elsewhere | no1    ok2    no1    no1    ok2    no1     no1     ok1   ok1    ok1   ok2
/ start                          | no1    no1    no1    no1    no1    no1     no1     no1   no1    no1   no1
/ succeed                        | done1  done1  no1    no1    done1  no1     no1     no1   no1    no1   no1
start / finish                   | no1    no1    no1    no1    done1  no1     no1     no1   no1    no1   no1
fail / start                     | no1    no1    no1    no1    no1    no1     no1     no1   no1    no1   no1
fail / succeed                   | done1  done1  no1    no1    done1  no1     no1     no1   no1    no1   done1
reject / resend succeed          | done1  done1  done1  no1    done1  no1     no1     no1   no1    no1   done1
exhaust / start                  | no1    no1    no1    no1    no1    no1     no1     no1   no1    no1   no1
exhaust / succeed                | done1  done1  done1  no1    done1  no1     no1     no1   no1    no1   done1
reject / replay                  | ok1    ok1    ok1    ok1    ok1    no1     no1     no1   no1    no1   ok1
reject / dismiss                 | no0    ok1    no0    no0    no0    no0     no0     ok0   ok0    ok0   no0
succeed / forget                 | no1    no1    no1    no1    ok2    no1     no1     no1   no1    no1   no1`

func TestEveryChangingCommandInEveryState(t *testing.T) {
	t.Parallel()
	for name, open := range everyStore() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			records := open(t)
			var columns sync.WaitGroup // Unlike t.Parallel, this overlaps the pauses of a layered store on few cores.
			atOnce := tier.Pick(2, 2, len(changingCommands))
			if name == "SQLite" { // Its writers poll for one lock, so among many busy ones one can wait too long.
				atOnce = 1
			}
			slots := make(chan struct{}, atOnce)
			for column, command := range changingCommands {
				slots <- struct{}{}
				columns.Go(func() {
					defer func() { <-slots }()
					t.Run(command.name, func(t *testing.T) { testColumn(t, records, column, false) })
					if _, ok := records.(store.Transactor); ok {
						t.Run(command.name+" with Tx", func(t *testing.T) { testColumn(t, records, column, true) })
					}
				})
			}
			columns.Wait()
			testOpenTransaction(t, records)
			if name != "SQLite" && name != "layers" { // An open transaction holds up the reports to SQLite.
				testReportedTransaction(t, records)
			}
		})
	}
}

func testColumn(t *testing.T, records store.Store, column int, inTx bool) {
	_, inMemory := records.(*memstore.Store)
	allRows := inMemory || tier.Current() == tier.Long
	someRows := []string{"fail / succeed", "fail replay exhaust", "reject replay"}
	if inTx {
		someRows = []string{"fail run-elsewhere", "reject resend fail"}
	}
	for _, row := range strings.Split(keyStates, "\n")[2:] {
		events, cells, _ := strings.Cut(row, "|")
		events = strings.TrimSpace(events)
		if !allRows && !slices.Contains(someRows, events) {
			continue
		}
		// testOpenTransaction has the running transactions. If the broker gives up a message without a record, its
		// replay needs --force, because nothing shows whether it had steps.
		if inTx && (strings.Contains(events, "start") || events == "fail give-up") {
			continue
		}
		if inMemory { // Every look-up reads the inventory's index, which grows with each order.
			records = everyStore()["memory"](t)
		}
		want := strings.Fields(cells)[column]
		t.Run(cmp.Or(events, "never delivered"), func(t *testing.T) {
			if got, err := newStagedOrder(t, records, inTx).try(column, events, false); got != want {
				t.Errorf("got %s and %v, want %s", got, err, want)
			}
			_, meanwhile, _ := strings.Cut(events, "/ ")
			if meanwhile == "" || ops.Action(meanwhile).Effect() != nil { // A lock keeps other operators out by then.
				return
			}
			if changingCommands[column].name == "dismiss" && strings.HasPrefix(meanwhile, "resend") {
				return // A new message at that moment counts as sent after the dismissal.
			}
			got, err := newStagedOrder(t, records, inTx).try(column, events, true)
			if got != want && got != strings.Replace(want, "done", "no", 1) { // It may be rejected before that moment.
				t.Errorf("with the events just before the write: got %s and %v, want %s", got, err, want)
			}
		})
	}
}

// testOpenTransaction applies commands during the transaction of a retry or a duplicate, which no record shows yet.
func testOpenTransaction(t *testing.T, records store.Store) {
	for _, action := range []admin.Action{admin.Replay, admin.MarkDone, admin.Forget, admin.Dismiss} {
		o := newStagedOrder(t, records, true)
		if !o.guard.Transacts() {
			return
		}
		o.happen("fail")
		entries := o.byKey()
		if action == admin.Dismiss {
			o.happen("reject resend")
			entries = o.byDeadLetter()
		}
		result := make(chan admin.Result)
		d := dedup.Delivery{Key: o.key, Message: o.latest.Number}
		d.Tx = func(context.Context, *sql.Tx) error {
			go func() { result <- o.apply(admin.Change{Action: action, Force: true}, entries) }()
			time.Sleep(500 * time.Millisecond) // The command now waits for the row, unless the machine is slow.
			return nil
		}
		if err := o.guard.Deliver(t.Context(), d, nil).Err; err != nil {
			t.Fatal(err)
		}
		if r := <-result; r.Changed || o.byKey()[0].Status != admin.Done {
			t.Errorf("%s during a transaction: got %+v, want no change and a done key", action, r)
		}
	}
}

// testReportedTransaction looks up an order while its transaction is open, and after that has failed.
func testReportedTransaction(t *testing.T, records store.Store) {
	o := newStagedOrder(t, records, true)
	if !o.guard.Transacts() {
		return
	}
	ctx, stop := context.WithCancel(t.Context())
	var reporter sync.WaitGroup
	reporter.Go(func() { o.tracker.Run(ctx) })
	defer reporter.Wait()
	defer stop()
	await := func(want admin.Status) {
		wait.Until(t, "the order is "+string(want), func() bool {
			found := slices.Concat(o.byKey(), o.byID())
			return len(found) == 2 && !slices.ContainsFunc(found, func(e admin.Entry) bool {
				return e.Status != want || e.Owner == "" || e.Since.IsZero()
			})
		})
	}
	d := dedup.Delivery{Key: o.key, Message: o.latest.Number}
	d.Tx = func(context.Context, *sql.Tx) error {
		await(admin.Running)
		if r := o.apply(admin.Change{Action: admin.Release}, o.byKey()); !strings.Contains(fmt.Sprint(r.Err), "transaction") {
			t.Errorf("got %+v, want that a transaction cannot be released", r)
		}
		return errors.New("the bank is down")
	}
	o.guard.Deliver(t.Context(), d, nil)
	await(admin.Retrying)
}

func everyStore() map[string]func(*testing.T) store.Store {
	redis := func(t *testing.T) string { return "redis: {addrs: ['" + testserver.Redis(t).Addr() + "']" }
	sqlite := func(t *testing.T) string { return "sqlite: {file: '" + t.TempDir() + "/records.db'}" }
	mysql := func(t *testing.T) string {
		address := testserver.SharedSQL(t)
		return "type: mysql, mysql: {dsn: 'root@tcp(" + address + ")/dedup?readTimeout=2m', migrate: true, table: " +
			newTable(t, func() (*sql.DB, error) { return sql.Open("mysql", "root@tcp("+address+")/dedup") })
	}
	from := func(lowest tier.Tier, section func(*testing.T) string) func(*testing.T) store.Store {
		return func(t *testing.T) store.Store {
			tier.Require(t, lowest)
			_, s := inUse(t, section(t))
			return s
		}
	}
	return map[string]func(*testing.T) store.Store{
		"memory": func(*testing.T) store.Store {
			s, _ := memstore.New(memstore.Options{}) // The zero options are valid.
			return s
		},
		"Redis":           from(tier.Full, func(t *testing.T) string { return redis(t) + "}" }),
		"compact Redis":   from(tier.Long, func(t *testing.T) string { return redis(t) + ", compact: 1000}" }),
		"Redis with Java": from(tier.Long, func(t *testing.T) string { return redis(t) + ", java_compatible: true}" }),
		"MySQL":           from(tier.Full, func(t *testing.T) string { return mysql(t) + "}" }),
		"MySQL with Java": from(tier.Long, func(t *testing.T) string { return mysql(t) + ", java_compatible: true}" }),
		"SQLite":          from(tier.Long, func(t *testing.T) string { return "type: sqlite, " + sqlite(t) }),
		"PostgreSQL": from(tier.Full, func(t *testing.T) string {
			section, _ := inPostgres(t)
			return "type: postgres, " + section
		}),
		"layers": from(tier.Long, func(t *testing.T) string {
			return "type: layered, layered: {index: sqlite}, " + sqlite(t) + ", " + redis(t) + "}"
		}),
	}
}

// stagedOrder is one order with a guard, a store, and a broker that delivers only when the test says so.
type stagedOrder struct {
	*testing.T
	key     store.Key
	records store.Store
	guard   dedup.ListenerGuard
	tracker *tracker.Tracker
	broker  fakebroker.Broker
	admin   *admin.Admin
	inTx    bool // the handler runs in a transaction

	latest  inspect.Message   // the events concern this message
	waiting []inspect.Message // retries and replays
	running store.Owner       // zero unless a handler is running
	charges int
	onLog   func() // called at a line in the change log, which is the last thing before a write
}

func newStagedOrder(t *testing.T, records store.Store, inTx bool) *stagedOrder {
	o := &stagedOrder{T: t, records: records, inTx: inTx, onLog: func() {}}
	o.key = store.Key{Application: store.NewOwner().String()[:16], Topic: "orders", ID: "A42"}
	var err error
	o.guard.Guard, err = dedup.New(records, dedup.Options{
		Logger: slog.New(slog.DiscardHandler), CallTimeout: wait.Limit,
	})
	o.check(err)
	o.tracker = tracker.New(o.guard, records, tracker.Options{
		Application: o.key.Application, Guard: dedup.Options{CallTimeout: wait.Limit},
	})
	o.admin, err = admin.New(records, admin.Options{
		Application: o.key.Application, Broker: &o.broker, ChangeLog: slog.New(slog.NewTextHandler(o, nil)),
	})
	o.check(err)
	o.produce(1)
	return o
}

func (o *stagedOrder) Write(line []byte) (int, error) {
	o.onLog()
	return len(line), nil
}

func (o *stagedOrder) check(err error) {
	if err != nil {
		o.Helper()
		o.Error(err)
	}
}

// try returns a cell of keyStates, and the command's error. If late is set, the events after the slash happen just
// before the command writes.
func (o *stagedOrder) try(column int, events string, late bool) (cell string, _ error) {
	command := changingCommands[column]
	before, meanwhile, _ := strings.Cut(events, "/")
	o.happen(before)
	entries := command.look(o)
	interfere := sync.OnceValue(func() admin.Status {
		o.happen(meanwhile)
		return o.byKey()[0].Status
	})
	if !late {
		interfere()
	}
	o.onLog = func() { interfere() }
	r := o.apply(command.change, entries)
	want := interfere()
	switch {
	case r.Err != nil:
		cell = "no"
	case r.Skipped:
		cell = "done"
	case !r.SentBefore.IsZero():
		cell = "ok"
	default:
		cell = "ok"
		want = command.leaves
	}
	if got := o.byKey()[0].Status; got != cmp.Or(want, got) {
		o.Errorf("the key is %s after the result %s, want %s", got, cell, want)
	}
	if !o.running.IsZero() {
		o.happen("finish")
	}
	for _, m := range o.waiting {
		o.deliver(m, nil)
	}
	return fmt.Sprint(cell, o.charges), r.Err
}

func (o *stagedOrder) happen(events string) {
	errDown := errors.New("the bank is down")
	for event := range strings.FieldsSeq(events) {
		time.Sleep(2 * time.Millisecond) // Stores count in milliseconds.
		switch event {
		case "run-elsewhere": // A release without the library handles the message.
			o.next()
			o.charges++
		case "start":
			o.running = store.NewOwner().For(o.next().Number)
			c := store.Claim{Key: o.key, Owner: o.running, Lease: time.Hour, AttemptRetention: time.Hour}
			_, err := contract.Single(o.records).Claim(o.Context(), c)
			o.check(err)
		case "finish":
			o.charges++
			o.check(contract.Single(o.records).CompleteWith(o.Context(), o.key, o.running, time.Hour, 0))
			o.running = store.Owner{}
		case "succeed":
			o.deliver(o.next(), nil)
		case "fail":
			o.deliver(o.next(), errDown)
			o.waiting = append(o.waiting, o.latest)
			o.report()
		case "reject":
			o.deliverLast(dedup.Permanent(errDown))
		case "exhaust": // The last retry fails.
			o.deliverLast(errDown)
		case "give-up": // The broker dead-letters the message without the consumer.
			o.deadLetter(o.next())
		case "resend":
			o.produce(1)
		case "conflict":
			if o.records.Traits().SharesWithJava {
				o.Skip("these records have no fingerprint")
			}
			o.produce(2)
			o.deliverLast(nil)
		case "expire":
			o.check(o.records.Forget(o.Context(), o.key))
			o.broker.Messages[0].Sent = time.Now().Add(-48 * time.Hour)
		case "dismiss":
			o.check(o.apply(admin.Change{Action: admin.Dismiss}, o.byDeadLetter()).Err)
		default:
			o.check(o.apply(admin.Change{Action: admin.Action(event), Force: true}, o.byKey()).Err)
		}
	}
}

func (o *stagedOrder) produce(amount store.Fingerprint) {
	m := inspect.Message{Key: o.key, Number: o.latest.Number + 10, Sent: time.Now()}
	m.ID = fmt.Sprint("m", m.Number)
	if !o.records.Traits().SharesWithJava {
		m.Fingerprint = amount
	}
	m.Send = func(context.Context) error {
		o.waiting = append(o.waiting, m)
		retry := inspect.Message{Key: m.Key, Number: m.Number, Topic: inspect.RetryTopic, Stored: time.Now()}
		o.broker.Messages = append(o.broker.Messages, retry)
		return nil
	}
	o.latest = m
	o.broker.Messages = append(o.broker.Messages, m)
}

// next uses up a waiting delivery, if there is one, and returns the latest message.
func (o *stagedOrder) next() inspect.Message {
	o.waiting = o.waiting[min(len(o.waiting), 1):]
	retries, _ := o.broker.Queues(o.Context(), inspect.RetryTopic) // The fake broker does not fail.
	o.broker.Committed = map[string]int64{inspect.RetryTopic: retries[0].End}
	return o.latest
}

func (o *stagedOrder) deliver(m inspect.Message, failure error) (dedup.Delivery, dedup.Result) {
	d := dedup.Delivery{Key: o.key, Message: m.Number, MessageID: m.ID, Fingerprint: m.Fingerprint}
	d.Policy = dedup.Policy{Lease: 10 * wait.Limit, MaxConsumeTime: 10 * wait.Limit}
	handler := func(context.Context) error {
		if failure == nil {
			o.charges++
		}
		return failure
	}
	if o.inTx {
		d.Policy.MaxAttempts = 20 // Only with a limit does a permanent error block the key.
		d.Tx = func(ctx context.Context, _ *sql.Tx) error { return handler(ctx) }
	}
	return d, o.guard.Deliver(o.Context(), d, handler)
}

// report lists the failed messages in the store, as a consumer does every second and when it stops. Only a
// transaction handler needs that, because its failures leave no record.
func (o *stagedOrder) report() {
	if !o.inTx {
		return
	}
	stopped, stop := context.WithCancel(o.Context())
	stop()
	o.tracker.Run(stopped)
}

func (o *stagedOrder) deliverLast(failure error) {
	d, r := o.deliver(o.next(), failure)
	o.guard.MarkDead(o.Context(), d, r)
	o.deadLetter(o.latest)
}

func (o *stagedOrder) deadLetter(m inspect.Message) {
	m.Dead = true
	m.Stored = time.Now()
	o.broker.Messages = append(o.broker.Messages, m)
}

func (o *stagedOrder) byKey() []admin.Entry {
	e, err := o.admin.Get(o.Context(), o.key)
	o.check(err)
	return []admin.Entry{e}
}

// byID also checks that the list of retrying keys agrees.
func (o *stagedOrder) byID() []admin.Entry {
	found, err := o.admin.Find(o.Context(), o.key.Topic, o.key.ID)
	if !errors.Is(err, errors.ErrUnsupported) { // Some stores cannot prove that an ID has no record.
		o.check(err)
	}
	if len(found) == 1 && found[0].Status == admin.Retrying {
		listed, _, err := o.admin.Select(o.Context(), admin.Selection{Status: admin.Retrying})
		cannotList := o.records.Traits().SharesWithJava && errors.Is(err, errors.ErrUnsupported)
		if len(listed) != 1 && !cannotList {
			o.Errorf("got the retrying keys %+v and %v, want one", listed, err)
		}
	}
	return found
}

func (o *stagedOrder) byDeadLetter() []admin.Entry {
	deadLetters, err := o.admin.DeadLetters(o.Context(), admin.Selection{})
	o.check(err)
	return deadLetters.All()
}

func (o *stagedOrder) byAudit() []admin.Entry {
	first := &admin.MessageRef{ID: o.broker.Messages[0].ID, Topic: o.key.Topic, Queue: "0"}
	return []admin.Entry{{Key: o.key, Status: admin.Absent, Message: first}}
}

// apply does not wait for the run of a replay.
func (o *stagedOrder) apply(c admin.Change, entries []admin.Entry) admin.Result {
	c.Who = "ann"
	c.Reason = "test"
	c.Wait = -1
	r := admin.Result{Err: errors.New("nothing is selected")}
	o.check(o.admin.Apply(o.Context(), c, entries, func(result admin.Result) { r = result }))
	if errors.Is(r.Err, admin.ErrNotRun) {
		r.Err = nil
	}
	return r
}
