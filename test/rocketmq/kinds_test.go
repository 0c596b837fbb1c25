package rocketmq

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

func TestKinds(t *testing.T) {
	t.Parallel()
	kinds := brokertest.RocketMQKinds(underTest() != v4)
	for name, orderly := range map[string]bool{"concurrent": false, "orderly": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if orderly {
				pushtest.SkipRacyClient(t, "takeMessages")
			}
			brokertest.RunKinds(t, brokertest.Broker{
				New: func(t *testing.T, _ bool) brokertest.Driver {
					d := newDriver(t, underTest(), false)
					d.orderly = orderly
					return d
				},
				Kinds: kinds, Ordered: orderly, HasPauseAfter: !orderly,
			})
		})
	}
}

func TestEveryKindIsRetriedDespiteAQueueLock(t *testing.T) {
	t.Parallel()
	d := newDriver(t, underTest(), false)
	f := brokertest.NewFixture(t, d)
	b := brokertest.Broker{Kinds: brokertest.RocketMQKinds(d.on != v4)}
	if d.on != v4 { // RocketMQ 5 turns these into dead letters while the lock lasts.
		b.Kinds = slices.DeleteFunc(b.Kinds, func(k brokertest.Kind) bool {
			return k == brokertest.ForwardedRetry || k == brokertest.Replayed
		})
	}
	k := brokertest.StartKinds(f, b, 10, brokertest.FailByKey, "retry")
	d.Ask(d.Masters[d.Broker], remoting.LockQueues, nil, fmt.Sprintf(
		`{"consumerGroup":%q,"clientId":"gone","mqSet":[{"topic":%[1]q,"brokerName":%q,"queueId":0}]}`, d.Group, d.Broker))
	ids := k.SendKinds("retry")
	f.AwaitRuns(2, ids...)
	k.WantNoNewDeadLetter()
	t.Logf("figure: kinds=%d retried=%d", len(b.Kinds), len(ids))
}

// A third of the orders fail twice. The pause starts in the first run of the order in the middle.
func TestOrdersWithTheirTransactionIDAsKeySucceedOnce(t *testing.T) {
	t.Parallel()
	const queues = 4
	total := tier.Pick(30, 30, 3000)
	d := newDriver(t, underTest(), false)
	f := brokertest.NewFixture(t, d)
	f.CreateWithMails(queues)
	d.change = func(o *listener.Options) {
		o.Topics[0].Key = key.Func(func(m *key.Message) (string, error) {
			return m.Source.(*primitive.MessageExt).TransactionId, nil
		})
	}
	var c atomic.Pointer[brokertest.Pausable]
	var started, succeeded atomic.Int64
	var paused atomic.Bool
	f.Handle = func(ctx context.Context, m brokertest.Message, run int) error {
		id := m.Headers[brokertest.IDHeader]
		if m.TransactionID == "" { // It is a mail.
			return brokertest.FailByKey(ctx, m, run)
		}
		if run == 1 && started.Add(1) == int64(total/2) {
			if err := c.Load().Pause(d.Group); err != nil {
				t.Error(err)
			}
			paused.Store(true)
		}
		if strings.HasPrefix(id, "failing") && run <= 2 {
			return brokertest.ErrHandler
		}
		succeeded.Add(1)
		return nil
	}
	c.Store(new(f.ConsumePausable(false)))
	ids := map[string][]string{} // by prefix
	for i := range total {
		prefix := []string{"failing", "good", "good"}[i%3]
		m := brokertest.Order(fmt.Sprint(prefix, i))
		m.Kind = brokertest.Transactional
		m.Queue = i % queues
		f.Send(orders, m)
		ids[prefix] = append(ids[prefix], m.Headers[brokertest.IDHeader])
	}
	f.AwaitCount("half of the orders", total/2, func() int { return int(started.Load()) })
	f.Await("the pause", paused.Load)
	f.AwaitMailRetry()
	inPause := succeeded.Load()
	f.Must(c.Load().Resume(d.Group))
	f.AwaitRuns(3, ids["failing"]...)
	f.AwaitAllDone(total)
	f.AwaitRuns(3, ids["failing"]...)
	f.AwaitRuns(1, ids["good"]...)
	f.WantNoDeadLetter()
	t.Logf("figure: orders=%d failed_twice=%d succeeded_before_resume=%d succeeded=%d",
		total, len(ids["failing"]), inPause, succeeded.Load())
}

// Each order fails until it is a dead letter, and succeeds in its replay. Then the broker stores it again: as a second
// commit, and as its own retry of the original and of the dead letter. None of these may run.
func TestAllDeliveriesOfATransactionalMessageHaveOneDefaultKey(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		orderly, lacksDecompress bool
		parallel                 int
	}{
		"concurrent":                 {},
		"batches":                    {parallel: 4},
		"orderly":                    {orderly: true},
		"Decompress is set too late": {lacksDecompress: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if c.orderly {
				pushtest.SkipRacyClient(t, "takeMessages")
			}
			d := newDriver(t, underTest(), false)
			d.orderly = c.orderly
			d.AllowAudits()
			f := brokertest.NewFixture(t, d)
			f.Options.Key = nil
			f.Options.Retries = 1
			f.Options.Parallel = c.parallel
			w := watchKeys(f, d)
			if c.lacksDecompress {
				d.change = nil
			}
			f.Create(orders, 1)
			first := f.Consume()
			commits, total := sendTransactionalKinds(d)
			f.Await("the dead letters", func() bool { return len(d.Pull(brokertest.DeadLetters)) >= total })
			if c.lacksDecompress {
				d.AwaitCommit()
				f.Must(first.Stop())
				d.change = withDecompress
				f.Consume()
			}
			w.fixed.Store(true)
			replayDeadLetters(f, d, func() bool { return w.successes.Load() >= int64(total) })
			f.AwaitAllDone(total)

			before := w.skips.Load()
			stored := slices.Concat(d.Pull(orders), d.Pull(brokertest.DeadLetters))
			for _, m := range stored {
				d.Ask(d.Masters[d.Broker], remoting.SendBack, rmqcluster.Fields{
					"group": d.Group, "offset": strconv.FormatInt(m.CommitLogOffset, 10), "originTopic": d.Group,
					"delayLevel": "1", "maxReconsumeTimes": "16", "unitMode": "false",
				}, "")
			}
			for _, commit := range commits {
				commit()
			}
			f.Await("the duplicates", func() bool {
				return w.skips.Load()-before >= int64(len(stored)+len(commits)) || w.successes.Load() > int64(total)
			})
			if got := w.successes.Load(); got != int64(total) {
				t.Fatalf("got %d successes, want one for each of %d orders", got, total)
			}
			f.AwaitAllDone(total + len(commits))
		})
	}
}

// sendTransactionalKinds sends orders that reach the listener with a transaction ID. It returns the functions that
// commit the real transactions again, and the number of orders.
func sendTransactionalKinds(d *driver) (commits []func(), total int) {
	const (
		lz4  = primitive.FlagCompressed | 1<<8
		zstd = primitive.FlagCompressed | 2<<8
	)
	for id, c := range map[string]struct {
		sysFlag int
		body    []byte
		keys    string
	}{
		"plain":     {0, []byte("body"), "A B"},
		"zlib":      {primitive.FlagCompressed, d.Compress(bytes.Repeat([]byte("body"), 2000)), "A"},
		"lz4":       {lz4, []byte("packed"), "A"},
		"zstd":      {zstd, []byte("packed"), "A"},
		"huge keys": {0, []byte("body"), strings.Repeat("A", 31800)}, // Our copies have them in the body.
	} {
		commit := d.SendHalf(d.Group, 0, c.sysFlag, c.body, rmqcluster.Fields{brokertest.IDHeader: id, "KEYS": c.keys})
		commit()
		commits = append(commits, commit)
	}
	var forwarded []brokertest.Message // The messages of a batch have one born time, and these have one ID, too.
	for _, mark := range []string{"TRAN_MSG", "DEDUP_TRANSACTIONAL"} {
		for _, parts := range [][2]string{{"A", "BC"}, {"A", "BZ"}, {"Z", "BC"}} {
			m := brokertest.Order(fmt.Sprint(mark, parts))
			m.Kind = brokertest.Batched
			m.Headers[mark] = "true"
			m.Headers["UNIQ_KEY"] = "ID-" + mark
			m.Headers["KEYS"] = parts[0]
			m.Body = []byte(parts[1])
			forwarded = append(forwarded, m)
		}
	}
	d.Send(orders, forwarded...)
	return commits, len(commits) + len(forwarded)
}

func withDecompress(o *listener.Options) {
	o.Decompress = func(codec string, body []byte) ([]byte, error) { return fmt.Appendf(nil, "%s of %s", codec, body), nil }
}

// keyWatch is the state of a handler that fails until it is fixed.
type keyWatch struct {
	fixed            atomic.Bool
	successes, skips atomic.Int64
}

// watchKeys sets a handler that compares each key with that of the order's first run, and with the key that a listener
// inside the handler would find. The handler then changes its message.
func watchKeys(f *brokertest.Fixture, d *driver) *keyWatch {
	w := new(keyWatch)
	d.change = withDecompress
	inner, err := d.listener(f.Store, brokertest.Options{})
	f.Must(err)
	f.Options.Guard.Observer = dedup.ObserverFunc(func(_ context.Context, e dedup.Event) {
		if e.Outcome == dedup.Skipped {
			w.skips.Add(1)
		}
	})
	var keys sync.Map // by order
	d.handle = func(ctx context.Context, m *primitive.MessageExt) error {
		id := m.GetProperty(brokertest.IDHeader)
		running, _ := dedup.FromContext(ctx)
		first, _ := keys.LoadOrStore(id, running.Key.ID)
		nested, err := core.DeliveryOf(inner, m)
		if m.TransactionId == "" || running.Key.ID != first || nested.Key.ID != first {
			f.Errorf("%s has the transaction ID %q and the key %s, nested %s (%v), want an ID and %s",
				id, m.TransactionId, running.Key.ID, nested.Key.ID, err, first)
		}
		m.Body[0]++
		m.WithKeys([]string{"changed"})
		m.TransactionId = ""
		if !w.fixed.Load() {
			return brokertest.ErrHandler
		}
		w.successes.Add(1)
		return nil
	}
	return w
}

// replayDeadLetters replays the open dead letters until done returns true. The tool can reject a replay at first,
// because it relies on the consumer's reports.
func replayDeadLetters(f *brokertest.Fixture, d *driver, done func() bool) {
	a, err := admin.New(f.Store, admin.Options{
		Application: d.Group, Topics: []string{d.Group}, Broker: d.Operator(f.Store, f.Options),
		ChangeLog: f.Options.Guard.Logger,
	})
	f.Must(err)
	replay := admin.Change{Action: admin.Replay, Who: "test", Reason: "fixed", Wait: -1}
	f.Await("the replays", func() bool {
		dead, err := a.DeadLetters(f.Context(), admin.Selection{})
		if err == nil && len(dead.Open) > 0 {
			err = a.Apply(f.Context(), replay, dead.Open, func(admin.Result) {})
		}
		if err != nil {
			f.Logf("the replay: %v", err)
		}
		return done()
	})
}
