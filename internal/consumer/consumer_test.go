package consumer_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// message is the message of an imaginary broker. Its business key is in keys.
type message struct {
	id, topic, keys string
	tag, body       string
	last            bool
}

var broker = consumer.Broker[message]{
	Name:       "test",
	DefaultKey: key.Func(func(m *key.Message) (string, error) { return m.ID, nil }),
	FitPolicy:  dedup.Policy.WithDefaults,
	Decode: func(m message, to *consumer.Message) {
		to.Fields = key.Message{ID: m.id, Tag: m.tag, Keys: m.keys, Body: []byte(m.body)}
		to.Topic = m.topic
		to.Last = m.last
	},
}

// database is a memory store with the traits of a database.
type database struct {
	*memstore.Store
	errCheck error
	sweeps   atomic.Int64
	timeout  atomic.Int64 // the time that the latest claim or check was given
}

func (d *database) Check(ctx context.Context) error {
	deadline, _ := ctx.Deadline()
	d.timeout.Store(int64(time.Until(deadline)))
	return d.errCheck
}

func (d *database) Traits() store.Traits {
	return store.Traits{LockTimeout: 2 * time.Second, NeedsSweeping: true}
}

func (d *database) Sweep(context.Context, string, int) (store.SweepResult, error) {
	d.sweeps.Add(1)
	return store.SweepResult{}, nil
}

func (d *database) Claim(ctx context.Context, claims []store.Claim) {
	deadline, _ := ctx.Deadline()
	d.timeout.Store(int64(time.Until(deadline)))
	d.Store.Claim(ctx, claims)
}

// remote is a wrapper that shows the store inside.
type remote struct{ store.Store }

func (r remote) Unwrap() store.Store { return r.Store }

type fixture struct {
	*consumer.Consumer[message]
	db   *database
	log  strings.Builder
	runs atomic.Int64
}

func newFixture(t *testing.T, o consumer.Options) *fixture {
	t.Helper()
	memory, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{db: &database{Store: memory}}
	o.Group = "billing"
	o.Key = key.Keys()
	o.Logger = slog.New(slog.NewTextHandler(&f.log, nil))
	if f.Consumer, err = consumer.New(broker, remote{f.db}, o); err != nil {
		t.Fatal(err)
	}
	f.Handlers.Set("orders", &consumer.Handler[message]{One: func(context.Context, message) error {
		f.runs.Add(1)
		return nil
	}})
	return f
}

func (f *fixture) process(m message) dedup.Result {
	batch := f.NewBatch([]message{m})
	defer f.Release(batch)
	f.Process(context.Background(), batch.Items, 1)
	return batch.Items[0].Result
}

func TestATopicInheritsTheListenersFingerprintAndKeyWithoutTag(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		topic    key.Topic
		conflict bool
	}{
		"not named":           {key.Topic{Name: "refunds"}, true},
		"named":               {key.Topic{Name: "orders"}, true},
		"its own key":         {key.Topic{Name: "orders", Key: key.Keys()}, true},
		"its own fingerprint": {key.Topic{Name: "orders", Fingerprint: key.Keys()}, false},
	} {
		f := newFixture(t, consumer.Options{Fingerprint: key.JSON("amount"), KeyWithoutTag: true, Topics: []key.Topic{c.topic}})
		f.process(message{id: "m1", topic: "orders", tag: "web", keys: "A1", body: `{"amount":10}`})
		got := f.process(message{id: "m2", topic: "orders", tag: "app", keys: "A1", body: `{"amount":99}`})
		if got.Conflict != c.conflict || f.runs.Load() != 1 {
			t.Errorf("%s: got %+v after %d runs, want one run and conflict=%t", name, got, f.runs.Load(), c.conflict)
		}
		if got := consumer.KeyNameOf(f.Consumer, "orders"); got != "keys without tag" {
			t.Errorf("%s: got the key setting %q, want it without the tag", name, got)
		}
	}
}

func TestListenerOptionsThatCannotWorkAreRejected(t *testing.T) {
	t.Parallel()
	memory, _ := memstore.New(memstore.Options{})
	o := consumer.Options{
		Group: "billing", Fingerprint: key.JSON("amount"), KeyWithoutTag: true,
		Logger: slog.Default(), Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)},
		Key: key.Func(nil), Topics: []key.Topic{{Name: "orders", Key: new(key.Extractor)}},
	}
	got := fmt.Sprint(o.Validate("test", withJava{Store: memory}))
	for _, want := range []string{
		"Options.Fingerprint: must not be set", "Options.KeyWithoutTag: must not be set", "only Options.Logger",
		"Options.Key: the extractor has no function", "(orders): Key: the extractor has no function",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}

func TestAMessageWhoseFingerprintIsEmptyOrFails(t *testing.T) {
	t.Parallel()
	const (
		ten    = `{"amount":10}`
		none   = `{}`
		broken = `secret`
	)
	for name, c := range map[string]struct {
		topic         key.Topic
		first, second string
		action        consumer.Action
		runs          int64
		logged        string
	}{
		"a missing amount is a conflict":    {key.Topic{}, ten, none, consumer.DeadLetter, 1, "conflict=true"},
		"an added amount is a conflict":     {key.Topic{}, none, ten, consumer.DeadLetter, 1, "treated as empty"},
		"two missing amounts are equal":     {key.Topic{}, none, none, consumer.Acknowledge, 1, "treated as empty"},
		"an optional field hides no change": {key.Topic{Fingerprint: key.Template("{json:coupon}/{json:amount}")}, ten, `{"amount":99}`, consumer.DeadLetter, 1, "treated as empty"},
		"an optional field is no conflict":  {key.Topic{Fingerprint: key.Template("{json:amount}/{json:coupon}")}, ten, `{"amount":"10","coupon":null}`, consumer.Acknowledge, 1, "treated as empty"},
		"an equal list is a duplicate":      {key.Topic{}, `{"amount":[{"sku":"tea","n":1}]}`, `{"amount":[{"n": 1, "sku": "tea"}]}`, consumer.Acknowledge, 1, ""},
		"a changed list is a conflict":      {key.Topic{}, `{"amount":[{"sku":"tea","n":1}]}`, `{"amount":[{"sku":"tea","n":2}]}`, consumer.DeadLetter, 1, "conflict=true"},
		"a list after a missing field":      {key.Topic{Fingerprint: key.Template("{json:coupon}/{json:amount}")}, `{"amount":[1]}`, `{"amount":[2]}`, consumer.DeadLetter, 1, "conflict=true"},
		"a failure uses up a retry":         {key.Topic{}, broken, broken, consumer.Retry, 0, "not JSON"},
		"a failure with MissingDeadLetter":  {key.Topic{MissingKey: key.MissingDeadLetter}, ten, broken, consumer.DeadLetter, 1, "topic's Fingerprint"},
		"a failure runs in shadow mode":     {key.Topic{Policy: dedup.Policy{Mode: dedup.Shadow}}, ten, broken, consumer.Acknowledge, 2, "cannot compute"},
		"a panic uses up a retry":           {key.Topic{Fingerprint: key.Func(func(*key.Message) (string, error) { panic("bug") })}, ten, ten, consumer.Retry, 0, "panic"},
	} {
		c.topic.Name = "orders"
		if c.topic.Fingerprint == nil {
			c.topic.Fingerprint = key.JSON("amount")
		}
		f := newFixture(t, consumer.Options{Topics: []key.Topic{c.topic}})
		f.process(message{id: "m1", topic: "orders", keys: "A1", body: c.first})
		got := f.process(message{id: "m2", topic: "orders", keys: "A1", body: c.second})
		action, _ := consumer.NextAction(&got, false, []time.Duration{time.Second}, new(int), new(int))
		if action != c.action || f.runs.Load() != c.runs {
			t.Errorf("%s: got action %d after %d runs: %+v; want %d after %d", name, action, f.runs.Load(), got, c.action, c.runs)
		}
		if text := f.log.String(); !strings.Contains(text, c.logged) || strings.Contains(text, broken) {
			t.Errorf("%s: got the log %q, want %q in it and no body", name, text, c.logged)
		}
	}
}

// withJava is a store that shares its records with the Java library.
type withJava struct {
	*memstore.Store
	store.Transactor
}

func (withJava) Traits() store.Traits { return store.Traits{SharesWithJava: true} }

func TestAFingerprintThatCannotWorkIsRejectedAtTheStart(t *testing.T) {
	t.Parallel()
	index, _ := memstore.New(memstore.Options{})
	cache, _ := memstore.New(memstore.Options{})
	layers, err := layeredstore.New(withJava{Store: index}, cache, layeredstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		store       store.Store
		fingerprint *key.Extractor
		want        string
	}{
		{withJava{Store: index}, key.JSON("amount"), "Java"},
		{layers, key.Func(func(*key.Message) (string, error) { return "", nil }), "Java"},
		{index, key.JSON(""), "a path is required"},
		{index, key.JSON("$.order.amount"), "write a path such as items.0.id"},
		{index, key.Template("{json:amount}/{message_id}"), "different ID"},
		{index, key.Template("json:{message_id}"), "different ID"},
		{index, key.FirstOf(key.JSON("amount"), key.MessageID()), "cannot be an alternative"},
	} {
		o := consumer.Options{Group: "billing", Topics: []key.Topic{{Name: "orders", Fingerprint: c.fingerprint}}}
		if got := fmt.Sprint(o.Validate("test", c.store)); !strings.Contains(got, "(orders): Fingerprint: ") || !strings.Contains(got, c.want) {
			t.Errorf("got %s, want the field and %q", got, c.want)
		}
	}
}

func TestAMessageWithoutAKeyOrAHandler(t *testing.T) {
	t.Parallel()
	keyless := message{id: "m1", topic: "orders"}
	for name, c := range map[string]struct {
		missing key.Missing
		message message
		want    error
		dead    bool
		logged  string
	}{
		"is retried by default":                {0, keyless, consumer.ErrKey, false, "correct it and restart"},
		"runs with a warning if so configured": {key.MissingRun, keyless, nil, false, "run again if the producer"},
		"is retried":                           {key.MissingRetry, keyless, consumer.ErrKey, false, "m1"},
		"is dead after its last retry":         {key.MissingRetry, message{id: "m1", topic: "orders", last: true}, consumer.ErrKey, true, "m1"},
		"is dead immediately":                  {key.MissingDeadLetter, keyless, consumer.ErrKey, true, "not run"},
		"waits for a handler first":            {key.MissingDeadLetter, message{id: "m1", topic: "refunds"}, consumer.ErrNoHandler, false, ""},
	} {
		f := newFixture(t, consumer.Options{MissingKey: c.missing})
		got := f.process(c.message)
		if !errors.Is(got.Err, c.want) || (got.Outcome == dedup.Dead) != c.dead || (f.runs.Load() == 1) != (c.want == nil) {
			t.Errorf("%s: got %+v after %d runs, want the error %v and dead=%v", name, got, f.runs.Load(), c.want, c.dead)
		}
		if text := f.log.String() + fmt.Sprint(got.Err); !strings.Contains(text, c.logged) {
			t.Errorf("%s: got %q, want %q in it", name, text, c.logged)
		}
	}
}

func TestRunAlwaysWatchesAndSweepsUnlessTurnedOff(t *testing.T) {
	t.Parallel()
	for _, o := range []consumer.Options{{}, {NoSweep: true}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, o)
			ctx, cancel := context.WithCancel(t.Context())
			err := f.Lifecycle.Run(ctx, f.Handlers.Topics(), func() error {
				synctest.Wait()
				cancel() // Messages that finish during the drain are counted, too.
				f.process(message{id: "m1", topic: "orders", keys: "A1"})
				f.process(message{id: "m2", topic: "orders", keys: "A1"})
				return nil
			})
			reports, errRead := status.ReadReports(t.Context(), f.db, "", time.Time{})
			if err := errors.Join(err, errRead); err != nil {
				t.Fatal(err)
			}
			counted := len(reports) == 1 && reports[0].Topics["orders"].Prevented == 1
			if swept := f.db.sweeps.Load() > 0; !counted || swept == o.NoSweep {
				t.Errorf("NoSweep=%v: got the reports %+v and swept=%v", o.NoSweep, reports, swept)
			}
		})
	}
}

func TestTheCheckOfASlowStoreMayTakeAsLongAsAClaim(t *testing.T) {
	t.Parallel()
	for own, want := range map[time.Duration]time.Duration{0: 10 * time.Second, time.Minute: 2 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, consumer.Options{Guard: dedup.Options{CallTimeout: own}})
			err := f.Lifecycle.Run(t.Context(), nil, func() error { return nil })
			if got := time.Duration(f.db.timeout.Load()); err != nil || got != want {
				t.Errorf("CallTimeout %v: got %v, %v, want %v", own, got, err, want)
			}
		})
	}
}

func TestRunDoesNotConsumeUntilTheStorePassesItsCheck(t *testing.T) {
	t.Parallel()
	f := newFixture(t, consumer.Options{})
	errConsumed := errors.New("consumed")
	for _, errCheck := range []error{errors.New("the server evicts keys"), nil} {
		f.db.errCheck = errCheck
		err := f.Lifecycle.Run(t.Context(), nil, func() error { return errConsumed })
		if want := cmp.Or(errCheck, errConsumed); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestAClaimGetsMoreTimeThanALockedRowTakes(t *testing.T) {
	t.Parallel()
	for own, want := range map[time.Duration]time.Duration{0: 3 * time.Second, time.Second: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, consumer.Options{Guard: dedup.Options{CallTimeout: own}})
			f.process(message{id: "m1", topic: "orders", keys: "A1"})
			if got := time.Duration(f.db.timeout.Load()); got.Round(time.Second) != want {
				t.Errorf("CallTimeout %v: got %v, want %v", own, got, want)
			}
		})
	}
}

func TestProcessEachHandsBackDuplicatesWithinTheBatch(t *testing.T) {
	t.Parallel()
	f := newFixture(t, consumer.Options{})
	batch := f.NewBatch([]message{{id: "m1", topic: "orders", keys: "A1"}, {id: "m2", topic: "orders", keys: "A1"}, {id: "m3", topic: "orders", keys: "A2"}})
	var outcomes sync.Map
	f.ProcessEach(t.Context(), batch.Items, len(batch.Items), func(it *consumer.Item[message]) { outcomes.Store(it.Source.id, it.Result.Outcome) })
	for id, want := range map[string]dedup.Outcome{"m1": dedup.Ran, "m2": 0, "m3": dedup.Ran} {
		if got, _ := outcomes.Load(id); got != want {
			t.Errorf("%s: got %v, want %v", id, got, want)
		}
	}
}

func TestDrainAndCloseRunWhatOnStopHasRegistered(t *testing.T) {
	t.Parallel()
	f := newFixture(t, consumer.Options{})
	calls := 0
	f.Lifecycle.OnStop(func() { calls++ })
	for i, stop := range []func() error{func() error { return f.Lifecycle.Drain(t.Context(), nil) }, f.Lifecycle.Close} {
		if err := stop(); err != nil || calls != i+1 {
			t.Errorf("got %v and %d calls, want %d", err, calls, i+1)
		}
	}
}

// probe returns the status code of a request for path.
func probe(h http.Handler, path string) int {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w.Code
}

func TestAConsumerIsReadyFromItsStartUntilItStops(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*fixture, context.CancelFunc){
		"the context ends": func(_ *fixture, cancel context.CancelFunc) { cancel() },
		"Drain is called":  func(f *fixture, _ context.CancelFunc) { _ = f.Lifecycle.Drain(context.Background(), nil) },
		"consume returns":  nil,
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, consumer.Options{})
			started := make(chan struct{})
			withStart := f.Lifecycle.Probes(started)
			withoutStart := f.Lifecycle.Probes(nil)
			check := func(when string, want ...int) {
				synctest.Wait()
				for i, h := range []http.Handler{withStart, withoutStart} {
					if live, ready := probe(h, "/healthz"), probe(h, "/readyz"); live != 200 || ready != want[i] {
						t.Errorf("%s, %s, handler %d: got %d and %d, want 200 and %d", name, when, i, live, ready, want[i])
					}
				}
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			f.db.errCheck = errors.New("the store is down")
			_ = f.Lifecycle.Run(ctx, nil, nil) // It fails, as another test shows.
			check("after a failed start", 503, 503)
			f.db.errCheck = nil
			err := f.Lifecycle.Run(ctx, nil, func() error {
				check("while the listener starts", 503, 200)
				close(started)
				f.db.errCheck = errors.New("the store is down")
				check("while the store is down", 200, 200)
				if stop != nil {
					stop(f, cancel)
					check("during the drain", 503, 503)
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			check("after Run", 503, 503)
		})
	}
}

func TestProbesAreFoundByTheEndOfThePath(t *testing.T) {
	t.Parallel()
	notReady := consumer.Probes(func() bool { return false })
	for path, want := range map[string]int{
		"/billing/healthz": 200, "/billing/readyz": 503, "/readyz/": 503, "/readyz?verbose": 503, "/ready": 404, "/": 404,
	} {
		if got := probe(notReady, path); got != want {
			t.Errorf("%s: got %d, want %d", path, got, want)
		}
	}
}

// transactor is a store that claims to have transactions.
type transactor struct{ store.Store }

func (transactor) Transact(context.Context, store.TxRequest, func(context.Context, *sql.Tx, int) error) (store.ClaimResult, error) {
	return store.ClaimResult{}, errors.ErrUnsupported
}

func (transactor) TransactBatch(context.Context, []store.TxRequest, func(context.Context, *sql.Tx, []int) error) ([]store.ClaimResult, error) {
	return nil, errors.ErrUnsupported
}

func (transactor) TransactStep(context.Context, store.Key, store.Owner, func(context.Context, *sql.Tx) (store.Steps, error)) error {
	return errors.ErrUnsupported
}

func TestATransactionHandlerRejectsAPolicyThatItCannotKeep(t *testing.T) {
	t.Parallel()
	for words, p := range map[string]dedup.Policy{
		"shadow mode": {Mode: dedup.Shadow}, "OnStoreDown": {OnStoreDown: dedup.RunUnprotected},
	} {
		o := consumer.Options{Group: "billing", Key: key.Keys(), Topics: []key.Topic{{Name: "orders", Policy: p}}}
		memory, _ := memstore.New(memstore.Options{})
		c, err := consumer.New(broker, transactor{memory}, o)
		if err != nil {
			t.Fatal(err)
		}
		c.Handlers.Add(&consumer.Handler[message]{Tx: func(context.Context, *sql.Tx, message) error { return nil }})
		run := func(topics ...string) error { return c.Lifecycle.Run(t.Context(), topics, func() error { return nil }) }
		c.Handlers.Set("mails", &consumer.Handler[message]{One: func(context.Context, message) error { return nil }})
		for _, err := range []error{c.CheckTx("orders"), run("orders"), run("orders", "mails")} {
			if err == nil || !strings.Contains(err.Error(), words) {
				t.Errorf("got %v, want an error with %q", err, words)
			}
		}
		if err := run("orders", "refunds"); err != nil {
			t.Errorf("got %v, want nil, because the handler may be that of refunds", err)
		}
	}
}

// filtered is a store that claims to have a filter.
type filtered struct{ transactor }

func (filtered) Traits() store.Traits  { return store.Traits{HasFilter: true} }
func (f filtered) Unwrap() store.Store { return f.transactor }

func TestAFilterWithoutATransactionHandlerIsReported(t *testing.T) {
	t.Parallel()
	memory, _ := memstore.New(memstore.Options{})
	plain := &consumer.Handler[message]{One: func(context.Context, message) error { return nil }}
	inTx := &consumer.Handler[message]{Tx: func(context.Context, *sql.Tx, message) error { return nil }}
	for name, row := range map[string]struct {
		store   store.Store
		refunds *consumer.Handler[message]
		warns   bool
	}{
		"no filter":       {transactor{memory}, plain, false},
		"no transaction":  {filtered{transactor{memory}}, plain, true},
		"one transaction": {filtered{transactor{memory}}, inTx, false},
	} {
		var log strings.Builder
		guard := dedup.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}
		c, err := consumer.New(broker, row.store, consumer.Options{Group: "billing", Key: key.Keys(), Guard: guard})
		if err != nil {
			t.Fatal(err)
		}
		c.Handlers.Set("orders", plain)
		c.Handlers.Set("refunds", row.refunds)
		err = c.Lifecycle.Run(t.Context(), c.Handlers.Topics(), func() error { return nil })
		if err != nil || strings.Contains(log.String(), "store.layered.filter") != row.warns {
			t.Errorf("%s: got %v and the log %q, want a warning: %v", name, err, log.String(), row.warns)
		}
	}
}

// withoutBatches is a store that rejects transactions for batches.
type withoutBatches struct{ transactor }

func (withoutBatches) TransactBatch(context.Context, []store.TxRequest, func(context.Context, *sql.Tx, []int) error) ([]store.ClaimResult, error) {
	return nil, store.ErrInvalid
}

func TestRunFailsIfStoreRejectsHandlerBatches(t *testing.T) {
	t.Parallel()
	memory, _ := memstore.New(memstore.Options{})
	c, err := consumer.New(broker, withoutBatches{transactor{memory}}, consumer.Options{Group: "billing", Key: key.Keys()})
	if err != nil {
		t.Fatal(err)
	}
	h := consumer.NewTxBatchHandler(func(context.Context, *sql.Tx, []message) error { return nil }, func(m message) message { return m })
	run := func() error { return c.Lifecycle.Run(t.Context(), []string{"orders"}, func() error { return nil }) }
	c.Handlers.Set("orders", &consumer.Handler[message]{Tx: h.Tx})
	if err := run(); err != nil {
		t.Errorf("without a handler for batches: got %v", err)
	}
	c.Handlers.Add(h)
	withoutTopic := run()
	c.Handlers.Set("orders", h)
	for _, err := range []error{withoutTopic, run()} {
		if !errors.Is(err, store.ErrInvalid) {
			t.Errorf("got %v, want the store's error", err)
		}
	}
}
