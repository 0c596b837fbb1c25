package txmsg_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// fakeStore is a store that returns a single record.
type fakeStore struct {
	*memstore.Store
	token  store.Owner // of the latest transaction
	commit error       // what becomes of it
	get    func(context.Context, store.Key) (store.Record, error)

	mu    sync.Mutex // guards asked while workers run
	asked []store.Key
}

func (o *fakeStore) Transact(ctx context.Context, r store.TxRequest,
	do func(context.Context, *sql.Tx, int) error) (store.ClaimResult, error) {
	o.token = r.Owner
	return store.ClaimResult{State: store.Claimed, Attempt: 1}, errors.Join(do(ctx, nil, 1), o.commit)
}

func (*fakeStore) TransactBatch(context.Context, []store.TxRequest, func(context.Context, *sql.Tx, []int) error) ([]store.ClaimResult, error) {
	return nil, errors.ErrUnsupported
}

func (*fakeStore) TransactStep(context.Context, store.Key, store.Owner, func(context.Context, *sql.Tx) (store.Steps, error)) error {
	return errors.ErrUnsupported
}

func (o *fakeStore) Get(ctx context.Context, k store.Key) (store.Record, error) {
	o.mu.Lock()
	o.asked = append(o.asked, k)
	o.mu.Unlock()
	return o.get(ctx, k)
}

// fixture is a Publisher without a broker.
type fixture struct {
	*txmsg.Publisher
	l       *listener.DedupConcurrentListener
	records *fakeStore
	log     bytes.Buffer
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	mem, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	b := &fixture{records: &fakeStore{Store: mem, get: mem.Get}}
	b.l, err = listener.NewDedupConcurrentListener("shop", b.records, listener.Options{
		Key:   key.Keys(),
		Guard: dedup.Options{Logger: slog.New(slog.NewTextHandler(&b.log, nil)), CallTimeout: wait.Limit},
	})
	if err == nil {
		b.Publisher, err = txmsg.New(b.l)
	}
	if err == nil {
		err = b.Start(t.Context(), &fakeProducer{listener: b}, "next")
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// fakeProducer is a producer whose broker accepts every half message. The outcome is whatever the listener returned.
type fakeProducer struct {
	listener primitive.TransactionListener
	startErr error
	sendErr  error
	started  bool

	mu     sync.Mutex // guards what follows while a step runs
	halves []*primitive.Message
	ends   []primitive.LocalTransactionState
}

func (p *fakeProducer) Shutdown() error { return nil }

func (p *fakeProducer) Start() error {
	p.started = true
	return p.startErr
}

func (p *fakeProducer) SendMessageInTransaction(
	_ context.Context, m *primitive.Message,
) (*primitive.TransactionSendResult, error) {
	if p.sendErr != nil {
		return nil, p.sendErr
	}
	p.mu.Lock()
	p.halves = append(p.halves, m)
	p.mu.Unlock()
	end := p.listener.ExecuteLocalTransaction(m)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ends = append(p.ends, end)
	return &primitive.TransactionSendResult{}, nil
}

// half has a step send one message and returns what the broker would ask about.
func (b *fixture) half(t *testing.T, key string) *primitive.MessageExt {
	t.Helper()
	p := &fakeProducer{listener: b}
	cb := b.l.Tx(b.Wrap(p, func(context.Context, *sql.Tx, *primitive.MessageExt) ([]*primitive.Message, error) {
		return []*primitive.Message{primitive.NewMessage("next", []byte("body"))}, nil
	}))
	if result := consume(t, cb, orderMessage(key)); result != success || len(p.halves) != 1 {
		t.Fatalf("got %v and %d halves, want success and one", result, len(p.halves))
	}
	m := &primitive.MessageExt{MsgId: "id-1", BornTimestamp: time.Now().UnixMilli()}
	m.Topic = "next"
	m.WithProperties(p.halves[0].GetProperties())
	return m
}

func TestTheRecordReportsHowATransactionEnded(t *testing.T) {
	t.Parallel()
	other := store.NewOwner()
	for name, c := range map[string]struct {
		status store.Status
		token  *store.Owner // nil: that of the transaction
		err    error
		want   primitive.LocalTransactionState
		warns  string
	}{
		"done by the transaction":       {status: store.StatusDone, want: primitive.CommitMessageState},
		"done by another":               {status: store.StatusDone, token: &other, want: primitive.RollbackMessageState},
		"done by one it does not know":  {status: store.StatusDone, token: &store.Owner{}, want: primitive.CommitMessageState},
		"no record":                     {err: store.ErrNoRecord, want: rmq.TxUnknown},
		"claimed":                       {status: store.StatusRunning, token: &other, want: rmq.TxUnknown},
		"claimed by the transaction":    {status: store.StatusRunning, want: rmq.TxUnknown},
		"given back":                    {status: store.StatusRetrying, token: &other, want: rmq.TxUnknown},
		"dead":                          {status: store.StatusDead, token: &other, want: rmq.TxUnknown},
		"not understood":                {status: store.StatusCorrupt, want: rmq.TxUnknown},
		"nothing, with no error":        {want: rmq.TxUnknown},
		"the store fails":               {err: errBoom, want: rmq.TxUnknown, warns: errBoom.Error()},
		"an error beside a done record": {status: store.StatusDone, err: errBoom, want: rmq.TxUnknown, warns: errBoom.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			half := b.half(t, "a.b\x00ü")
			b.records.get = func(context.Context, store.Key) (store.Record, error) {
				r := store.Record{Status: c.status, Owner: b.records.token}
				if c.token != nil {
					r.Owner = *c.token
				}
				return r, c.err
			}
			if got := b.CheckLocalTransaction(half); got != c.want {
				t.Errorf("got %v, want %v", got, c.want)
			}
			want := store.Key{Application: "shop", Topic: "orders", ID: "a.b\x00ü"}
			if len(b.records.asked) != 1 || b.records.asked[0] != want {
				t.Errorf("asked for %q, want %q", b.records.asked, want)
			}
			if warned := b.log.String(); (warned == "") != (c.warns == "") || !strings.Contains(warned, c.warns) {
				t.Errorf("got the log %q, want %q", warned, c.warns)
			}
		})
	}
}

func TestOnlyASilentStoreIsSkippedAfterItsFailure(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		get     func(context.Context, store.Key) (store.Record, error)
		skipped time.Duration
	}{
		"hangs":             {hangs, 5 * time.Second},
		"fails immediately": {func(context.Context, store.Key) (store.Record, error) { return store.Record{}, errBoom }, 0},
		"panics":            {func(context.Context, store.Key) (store.Record, error) { panic("out") }, 0},
		"is slow to find nothing": {func(context.Context, store.Key) (store.Record, error) {
			time.Sleep(time.Second)
			return store.Record{}, store.ErrNoRecord
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newFixture(t)
				half := b.half(t, "a")
				b.records.get = c.get
				start := time.Now()
				if got := b.CheckLocalTransaction(half); got != rmq.TxUnknown || time.Since(start) > 3*time.Second {
					t.Errorf("got %v after %v, want unknown within 3s", got, time.Since(start))
				}
				b.records.get = func(context.Context, store.Key) (store.Record, error) {
					return store.Record{Status: store.StatusDone, Owner: b.records.token}, nil
				}
				start = time.Now()
				for b.CheckLocalTransaction(half) == rmq.TxUnknown && time.Since(start) < time.Minute {
					time.Sleep(time.Second)
				}
				if got := time.Since(start); got != c.skipped || len(b.records.asked) != 2 {
					t.Errorf("got a commit after %v and %d lookups, want %v and 2", got, len(b.records.asked), c.skipped)
				}
			})
		})
	}
}

// counted returns a check-back with many checks left, for a transaction of its own.
func counted(id string) *primitive.MessageExt {
	m := &primitive.MessageExt{MsgId: "id-1", Topic: "next"}
	m.WithProperty(rmq.TxProperty, txmsg.FormatTxID(store.Key{Application: "shop", Topic: "orders", ID: id}, store.NewOwner()))
	m.WithProperty(primitive.PropertyTranscationCheckTimes, "-2999")
	return m
}

func findsDone(context.Context, store.Key) (store.Record, error) {
	return store.Record{Status: store.StatusDone}, nil
}

func hangs(ctx context.Context, _ store.Key) (store.Record, error) {
	<-ctx.Done()
	return store.Record{}, ctx.Err()
}

func TestACommitIsRepeatedWithBackoffUnlessTheChecksMayEnd(t *testing.T) {
	t.Parallel()
	always := []int{0, 1, 2, 3, 4, 5, 6, 7, 8}
	for count, want := range map[string][]int{
		"-2999": {0, 10, 30, 70, 150, 310, 630, 1230, 1830}, "-1": {0, 10, 30, 70, 150, 310, 630, 1230, 1830},
		"-3000": always, "0": always, "1": always, "16": always, "": always,
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newFixture(t)
			b.records.get = findsDone
			m := counted("a")
			m.RemoveProperty(primitive.PropertyTranscationCheckTimes)
			m.WithProperty(primitive.PropertyTranscationCheckTimes, count)
			var got []int
			for second := 0; len(got) < len(want) && second < 3600; second++ {
				if b.CheckLocalTransaction(m) == primitive.CommitMessageState {
					got = append(got, second)
				}
				time.Sleep(time.Second)
			}
			if !slices.Equal(got, want) || b.log.Len() > 0 {
				t.Errorf("count %q: got commits after %v seconds, want %v; the log has %q", count, got, want, &b.log)
			}
		})
	}
}

func TestACommitDoesNotDelayAnotherMessageOfItsTransaction(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.records.get = findsDone
	m := counted("a")
	for i, change := range []func(){
		func() {}, func() { m.MsgId = "id-2" }, func() { m.Topic = "other" }, func() { m.WithTag("paid") },
		func() { m.WithKeys([]string{"A1"}) }, func() { m.Body = []byte("body") },
	} {
		change()
		if got := b.CheckLocalTransaction(m); got != primitive.CommitMessageState {
			t.Errorf("message %d: got %v, want a commit", i, got)
		}
	}
}

// backlog asks about n messages while the store hangs. The first two wait, and the rest are postponed.
func backlog(p *txmsg.Publisher, n int, prefix string) {
	for i := range n {
		p.CheckLocalTransaction(counted(prefix + strconv.Itoa(i)))
	}
	synctest.Wait()
}

func TestPostponedLookupsEndWithTheirOwner(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) (*txmsg.Publisher, *fakeStore, func() error){
		"Requests": func(t *testing.T) (*txmsg.Publisher, *fakeStore, func() error) {
			r, s := newRequests(t)
			r.UseProducer(new(stopCounter))
			return r.Publisher(), s.fakeStore, r.Close
		},
		"a closed listener": func(t *testing.T) (*txmsg.Publisher, *fakeStore, func() error) {
			b := newFixture(t)
			return b.Publisher, b.records, b.l.Close
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, records, stop := open(t)
				var running atomic.Int32
				records.get = func(ctx context.Context, k store.Key) (store.Record, error) {
					running.Add(1)
					defer running.Add(-1)
					defer time.Sleep(time.Millisecond)
					return hangs(ctx, k)
				}
				backlog(p, 100, "")
				before := running.Load()
				start := time.Now()
				if err := stop(); err != nil || before != 4 || running.Load() != 0 || time.Since(start) > time.Second {
					t.Errorf("got %v after %v, with %d and then %d lookups; want 4 and then none",
						err, time.Since(start), before, running.Load())
				}
				time.Sleep(time.Minute)
				if len(records.asked) != 2+4 {
					t.Errorf("got %d lookups, want 6", len(records.asked))
				}
				// Only a listener's producer can still be running, and needs the store.
				records.get = func(ctx context.Context, k store.Key) (store.Record, error) {
					time.Sleep(time.Second)
					return findsDone(ctx, k)
				}
				backlog(p, 100, "")
				time.Sleep(time.Minute)
				synctest.Wait()
				if got, want := len(records.asked)-6, map[string]int{"a closed listener": 100}[name]; got != want {
					t.Errorf("got %d later lookups, want %d", got, want)
				}
			})
		})
	}
}

func TestAListenerCanStopWhileCheckBacksArrive(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.records.get = findsDone
	b.Tune(0, func(l *txmsg.Limits) { l.MaxWait = 0 })
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			for range 500 {
				b.CheckLocalTransaction(counted("a"))
				if err := b.l.Close(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	callers.Wait()
	m := counted("b")
	wait.Until(t, "a later commit", func() bool { return b.CheckLocalTransaction(m) == primitive.CommitMessageState })
}

func TestAPostponedLookupWarnsOnlyOfWhatItFinds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		b.records.get = func(ctx context.Context, k store.Key) (store.Record, error) {
			time.Sleep(2500 * time.Millisecond)
			if k.ID == "panics" {
				panic("out")
			}
			return findsDone(ctx, k)
		}
		for _, last := range []string{"done", "panics"} { // All of them were born long ago.
			backlog(b.Publisher, 10, last)
			got := b.CheckLocalTransaction(counted(last))
			time.Sleep(time.Minute)
			synctest.Wait()
			if got != rmq.TxUnknown || strings.Contains(b.log.String(), "still unpublished") != (last == "panics") {
				t.Errorf("%s: got %v and the log %q", last, got, &b.log)
			}
		}
	})
}

type panicWriter struct{}

func (panicWriter) Write([]byte) (int, error) { panic("the log is broken") }

func TestAPanicOfTheLoggerDoesNotEndCheckBacks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		records := newFixture(t).records
		r, err := txmsg.NewRequests(records, "shop", txmsg.Options{
			Guard: dedup.Options{Logger: slog.New(slog.NewTextHandler(panicWriter{}, nil))},
		})
		if err != nil {
			t.Fatal(err)
		}
		records.get = hangs
		backlog(r.Publisher(), 200, "") // The workers warn again when the log's rate limit has passed.
		time.Sleep(time.Hour)
		if got := r.Publisher().CheckLocalTransaction(counted("a")); got != rmq.TxUnknown || len(records.asked) != 201 {
			t.Errorf("got %v after %d lookups, want unknown after 201", got, len(records.asked))
		}
	})
}

func TestLongKeysDoNotInflateTheQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		b.records.get = hangs
		const keyBytes = 16 << 10
		backlog(b.Publisher, 2000, strings.Repeat("k", keyBytes))
		if held := b.Entries() * keyBytes; held < 20e6 || held > 26e6 {
			t.Errorf("the queue holds %d bytes of keys, want 20 to 26 MB", held)
		}
		if err := b.l.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestAnOldMessageWithoutARecordStaysOpenAndWarns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t)
		half := b.half(t, "a")
		b.records.get = func(context.Context, store.Key) (store.Record, error) { return store.Record{}, store.ErrNoRecord }
		for warnings, later := range []time.Duration{15*time.Minute - time.Second, time.Second, 24 * time.Hour} {
			time.Sleep(later)
			for range 20 {
				if got := b.CheckLocalTransaction(half); got != rmq.TxUnknown {
					t.Fatalf("got %v, want unknown", got)
				}
			}
			if got := strings.Count(b.log.String(), "still unpublished"); got != warnings {
				t.Errorf("got %d warnings, want %d: %s", got, warnings, &b.log)
			}
		}
	})
}

func TestForeignMessagesAreIgnored(t *testing.T) {
	t.Parallel()
	const own = "c2hvcA.b3JkZXJz..YQ." // shop, orders, no tag, a
	const token = "000102030405060708090a0b0c0d0e0f"
	for name, c := range map[string]struct{ mark, warns string }{
		"no property":         {"", "was not sent by a Publisher"},
		"another application": {"b3RoZXI.b3JkZXJz..YQ." + token, `application \"other\", not \"shop\"`},
		"a word":              {"orders", "was not written by a Publisher"},
		"too few parts":       {"c2hvcA.b3JkZXJz.YQ." + token, "was not written by a Publisher"},
		"too many parts":      {own + token + ".", "was not written by a Publisher"},
		"no token":            {own, "owner"},
		"a token of zeros":    {own + strings.Repeat("0", 32), "owner"},
		"a token in capitals": {own + strings.ToUpper(token), "owner"},
		"no key":              {"....", "owner"},
		"no id":               {"c2hvcA.b3JkZXJz..." + token, "Key.ID is empty"},
		"no application":      {".b3JkZXJz..YQ." + token, "Key.Application is empty"},
		"not base64":          {"c2hvcA.b3JkZXJz..Y!." + token, "illegal base64"},
		"padded":              {"c2hvcA.b3JkZXJz..YQ==." + token, "illegal base64"},
		"loose bits":          {"c2hvcA.b3JkZXJz..YR." + token, "illegal base64"},
		"a megabyte":          {"c2hvcA.b3JkZXJz.." + strings.Repeat("A", 1<<20) + "." + token, "was not written by a Publisher"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			m := &primitive.MessageExt{MsgId: "id-1"}
			m.WithProperty("DEDUP_TX", c.mark)
			if got := b.CheckLocalTransaction(m); got != rmq.TxUnknown || len(b.records.asked) > 0 {
				t.Errorf("got %v and %d questions to the store, want unknown and none", got, len(b.records.asked))
			}
			if !strings.Contains(b.log.String(), c.warns) {
				t.Errorf("got the log %q, want %q", b.log.String(), c.warns)
			}
			if b.CheckLocalTransaction(b.half(t, "a")); len(b.records.asked) != 1 {
				t.Error("the next check-back did not ask the store")
			}
		})
	}
}

func TestProducerRegistersWithItsTopicsBrokers(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	p := &fakeProducer{listener: b}
	if err := b.Start(t.Context(), p, "next", "other"); err != nil || !p.started {
		t.Fatalf("got %v, started %v", err, p.started)
	}
	if len(p.halves) != 2 || p.halves[0].Topic != "next" || p.halves[1].Topic != "other" {
		t.Fatalf("got %v, want a half for each topic", p.halves)
	}
	for i, half := range p.halves {
		m := &primitive.MessageExt{}
		m.WithProperties(half.GetProperties())
		if got := b.CheckLocalTransaction(m); p.ends[i] != primitive.RollbackMessageState || got != p.ends[i] {
			t.Errorf("got %v, and %v when asked, want it taken back", p.ends[i], got)
		}
	}
	if b.log.Len() > 0 || len(b.records.asked) > 0 {
		t.Errorf("got the log %s and questions about %v, want neither", b.log.String(), b.records.asked)
	}
	for name, broken := range map[string]*fakeProducer{
		"does not start": {listener: b, startErr: errBoom}, "does not send": {listener: b, sendErr: errBoom},
	} {
		if err := b.Start(t.Context(), broken, "next"); !errors.Is(err, errBoom) {
			t.Errorf("a producer that %s: got %v, want %v", name, err, errBoom)
		}
	}
}

func TestInvalidStartIsRejected(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	other := newFixture(t)
	for want, err := range map[string]error{
		"the producer is nil":            b.Start(t.Context(), nil, "next"),
		"no topics":                      b.Start(t.Context(), &fakeProducer{listener: b}),
		"is not the producer's listener": b.Start(t.Context(), &fakeProducer{listener: other}, "next"),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestTopicNotPassedToStartWarnsOnce(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	p := producerFunc(func(m *primitive.Message) (*primitive.TransactionSendResult, error) {
		b.ExecuteLocalTransaction(m)
		return &primitive.TransactionSendResult{}, nil
	})
	cb := b.l.Tx(b.Wrap(p, func(context.Context, *sql.Tx, *primitive.MessageExt) ([]*primitive.Message, error) {
		return []*primitive.Message{order("next", "a"), order("elsewhere", "a")}, nil
	}))
	for _, key := range []string{"a", "b"} {
		consume(t, cb, orderMessage(key))
	}
	log := b.log.String()
	if strings.Count(log, "not passed to Publisher.Start") != 1 || !strings.Contains(log, "topic=elsewhere") {
		t.Errorf("got the log %q, want one warning about elsewhere", log)
	}
}

// Whatever is read as a mark is what a step would have written.
func FuzzTxID(f *testing.F) {
	f.Add("shop", "orders", "paid", "A-1", "c2hvcA.b3JkZXJz..YQ.000102030405060708090a0b0c0d0e0f")
	f.Add("a.b", "\x00\x01\x02", "", "ü=", "....")
	f.Fuzz(func(t *testing.T, application, topic, tag, id, text string) {
		k := store.Key{Application: application, Topic: topic, Tag: tag, ID: id}
		token := store.NewOwner()
		written := txmsg.FormatTxID(k, token)
		if strings.ContainsAny(written, "\x01\x02") {
			t.Errorf("%q cannot be a property", written)
		}
		got, gotToken, err := txmsg.ParseTxID(written)
		if valid := k.Validate() == nil && len(written) <= 24<<10; valid != (err == nil) {
			t.Errorf("%q: got %v", k, err)
		}
		if err == nil && (got != k || gotToken != token) {
			t.Errorf("got %q and %v back, want %q and %v", got, gotToken, k, token)
		}
		if k, token, err := txmsg.ParseTxID(text); err == nil && txmsg.FormatTxID(k, token) != text {
			t.Errorf("%q is read, but written as %q", text, txmsg.FormatTxID(k, token))
		}
	})
}

func TestAKeyThatFitsIntoNoPropertySendsNothing(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	p := &fakeProducer{listener: b}
	cb := b.l.Tx(b.Wrap(p, func(context.Context, *sql.Tx, *primitive.MessageExt) ([]*primitive.Message, error) {
		return []*primitive.Message{primitive.NewMessage("next", nil)}, nil
	}))
	if result := consume(t, cb, orderMessage(strings.Repeat("a", 20_000))); result != retry || len(p.halves) > 0 {
		t.Errorf("got %v and %d halves, want the message back and none", result, len(p.halves))
	}
	if !strings.Contains(b.log.String(), "too long for a message property") {
		t.Errorf("got the log %s", b.log.String())
	}
}

func TestNewNeedsAStoreWithTransactionsAndReads(t *testing.T) {
	t.Parallel()
	mem, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	l, err := listener.NewDedupConcurrentListener("shop", mem, listener.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if out, err := txmsg.New(l); out != nil || !errors.Is(err, dedup.ErrTxUnsupported) {
		t.Errorf("got %v, %v, want ErrTxUnsupported", out, err)
	}
}
