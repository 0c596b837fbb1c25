package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
)

// incident is a group whose handler fails permanently while it is broken, and an operator.
type incident struct {
	*fixture
	options kafkalistener.Options
	broken  atomic.Bool
	ran     handlerLog // the successful runs
}

func newIncident(r *fixture, k *key.Extractor) *incident {
	r.kafka = append(slices.Clip(r.kafka), kgo.AutoCommitInterval(100*time.Millisecond))
	in := &incident{fixture: r, options: kafkalistener.Options{Key: k, Retries: []time.Duration{time.Second}}}
	in.broken.Store(true)
	return in
}

func (in *incident) handle(_ context.Context, m *kgo.Record) error {
	if in.broken.Load() {
		return dedup.Permanent(errTry)
	}
	in.ran.add(string(m.Value))
	return nil
}

// consume runs a consumer until it has committed all orders.
func (in *incident) consume(h kafkalistener.Handler) {
	in.Helper()
	stop := in.start(in.options, h)
	in.awaitCommits()
	in.must(stop())
}

// operator returns an Admin, which reads only the store unless withBroker is set.
func (in *incident) operator(withBroker bool) *admin.Admin {
	in.Helper()
	quiet := slog.New(slog.DiscardHandler)
	o := admin.Options{Application: in.group, ChangeLog: quiet}
	if withBroker {
		options := in.options
		options.Logger = quiet
		l, err := kafkalistener.New(in.group, in.store, options)
		in.must(err)
		o.Broker = l.Broker(in.client)
	}
	a, err := admin.New(in.store, o)
	in.must(err)
	return a
}

// wantOpen checks how many dead letters are open, in the store's list and together with the dead-letter topic.
func (in *incident) wantOpen(want int) (open []admin.Entry) {
	in.Helper()
	for _, withBroker := range []bool{false, true} {
		list, err := in.operator(withBroker).DeadLetters(in.Context(), admin.Selection{})
		in.must(err)
		if open = list.All(); len(open) != want {
			in.Fatalf("with a broker %v: got %d open dead letters, want %d", withBroker, len(open), want)
		}
	}
	return open
}

func (in *incident) apply(c admin.Change, entries []admin.Entry) {
	in.Helper()
	c.Who = "test"
	c.Reason = "test"
	in.must(in.operator(true).Apply(in.Context(), c, entries, func(r admin.Result) {
		if r.Err != nil {
			in.Errorf("%v: %v", r.Entry.Key, r.Err)
		}
	}))
}

func (in *incident) startAndJoin() (stop func() error) {
	in.Helper()
	stop = in.start(in.options, in.handle)
	in.eventually("the consumer joins", func() bool {
		groups, _ := kadm.NewClient(in.client).DescribeGroups(in.Context(), in.group) // The next call tries again.
		return groups[in.group].State == "Stable"
	})
	return stop
}

// replay replays all open dead letters, and checks how many there are.
func (in *incident) replay(count int) {
	in.Helper()
	in.broken.Store(false)
	stop := in.startAndJoin()
	in.apply(admin.Change{Action: admin.Replay}, in.wantOpen(count))
	in.must(stop())
	in.wantOpen(0)
}

func TestADismissedDeadLetterStaysDismissed(t *testing.T) {
	t.Parallel()
	for _, order := range []kafkalistener.Order{kafkalistener.OrderKey, kafkalistener.OrderNone} {
		t.Run(order.String(), func(t *testing.T) {
			onEach(t, 1, func(r *fixture) {
				in := newIncident(r, key.JSON("no"))
				in.options.Order = order
				in.options.Fingerprint = key.JSON("amount")
				r.send(`{"no":"done","amount":1}`)
				in.consume(func(context.Context, *kgo.Record) error { return nil })
				r.send(`{"no":"permanent"}`, `{"no":"retried"}`, `{"no":"done","amount":2}`, `{"key":"none"}`, `not JSON`)
				var calls atomic.Int64
				consume := func(deadLetters int64) {
					stop := r.start(in.options, func(_ context.Context, m *kgo.Record) error {
						calls.Add(1)
						if strings.Contains(string(m.Value), "permanent") {
							return dedup.Permanent(errTry)
						}
						return errTry
					})
					r.eventually("all die", func() bool { time.Sleep(100 * time.Millisecond); return r.end(r.group+"-dead") == deadLetters })
					r.must(stop())
				}
				consume(5)
				in.apply(admin.Change{Action: admin.Dismiss}, in.wantOpen(5))
				r.commit(kadm.Offset{Topic: r.orders, LeaderEpoch: -1}) // A crash leaves the offset there, too.
				consume(10)
				in.wantOpen(0)
				if got := calls.Load(); got != 3 {
					r.Errorf("got %d calls of the handler, want the 3 before the dismissal", got)
				}
			})
		})
	}
}

func TestAFinishedCopyClosesItsDeadLetter(t *testing.T) {
	t.Parallel()
	setHeader := func(name, value string) func(*incident, *kgo.Record) {
		return func(_ *incident, m *kgo.Record) {
			m.Headers[slices.IndexFunc(m.Headers, func(h kgo.RecordHeader) bool { return h.Key == name })].Value = []byte(value)
		}
	}
	for name, c := range map[string]struct {
		change func(*incident, *kgo.Record)
		open   int
	}{
		"it succeeds":           {func(*incident, *kgo.Record) {}, 1},
		"it dies, too":          {func(in *incident, _ *kgo.Record) { in.broken.Store(true) }, 5},
		"it is sent as a retry": {func(in *incident, m *kgo.Record) { m.Topic = in.group + "-retry" }, 1},
		"it has another value":  {func(_ *incident, m *kgo.Record) { m.Value = []byte("other") }, 5},
		"it has another key":    {func(_ *incident, m *kgo.Record) { m.Key = nil }, 5},
		"of another group":      {setHeader("dedup-group", "shipping"), 5},
		"of another topic":      {setHeader("dedup-topic", "refunds"), 5},
	} {
		t.Run(name, func(t *testing.T) {
			onEach(t, 1, func(r *fixture) {
				in := newIncident(r, kafkalistener.DefaultKey())
				in.options.Order = kafkalistener.OrderNone
				r.send(numbered("a", 5)...)
				in.consume(in.handle)
				in.broken.Store(false)
				for _, dead := range r.read(r.group+"-dead", 5)[:4] {
					again := &kgo.Record{Topic: r.orders, Key: dead.Key, Value: dead.Value, Headers: dead.Headers}
					c.change(in, again)
					r.produce(again)
				}
				var calls atomic.Int64
				stop := r.start(in.options, func(ctx context.Context, m *kgo.Record) error {
					defer calls.Add(1)
					return in.handle(ctx, m)
				})
				r.eventually("the copies run", func() bool { return calls.Load() == 4 })
				r.must(stop())
				before := len(in.ran.all())
				in.replay(c.open)
				if got := len(in.ran.all()) - before; got != c.open {
					r.Errorf("got %d runs in the replay, want %d", got, c.open)
				}
			})
		})
	}
}

// Format 1 lists a dead letter without its checksum, so no copy can be matched with it.
func TestADeadLetterWithoutAChecksumCanBeDismissedAfterItsCopy(t *testing.T) {
	onEach(t, 1, func(r *fixture) {
		in := newIncident(r, kafkalistener.DefaultKey())
		r.send("a")
		in.consume(in.handle)
		list, err := status.ReadInventory(r.Context(), r.store, r.group)
		r.must(err)
		entry := list.Entries[0]
		entry.Checksum = 0
		r.expireRecords()
		r.must(status.SaveDeadLetters(r.Context(), r.store, entry))

		in.broken.Store(false)
		dead := r.read(r.group+"-dead", 1)[0]
		r.produce(&kgo.Record{Topic: r.orders, Key: dead.Key, Value: dead.Value, Headers: dead.Headers})
		in.consume(in.handle)
		in.apply(admin.Change{Action: admin.Dismiss}, in.wantOpen(1))
		in.wantOpen(0)
	})
}

// fillRecreated recreates the topic, and sends five records with the timestamp.
func (r *fixture) fillRecreated(prefix string, timestamp time.Time) {
	r.Helper()
	r.recreateOrders()
	for _, body := range numbered(prefix, 5) {
		r.produce(&kgo.Record{Topic: r.orders, Key: []byte(body), Value: []byte(body), Timestamp: timestamp})
	}
}

func TestDeadLettersOfARecreatedTopicAreToldApart(t *testing.T) {
	t.Parallel()
	old := numbered("old", 5)
	both := append(numbered("new", 5), old...)
	for name, test := range map[string]func(in *incident, recreate func()){
		"the new ones die, too": func(in *incident, recreate func()) {
			recreate()
			in.consume(in.handle)
			in.replay(10)
			in.wantInAnyOrder(in.ran.all(), both...)
		},
		"the new ones fail once": func(in *incident, recreate func()) {
			recreate()
			in.broken.Store(false)
			in.options.Retries = []time.Duration{3 * time.Second} // A failure is listed within a second.
			fail := fails(1, errTry)
			stop := in.start(in.options, func(ctx context.Context, m *kgo.Record) error {
				if err := fail(string(m.Value)); err != nil {
					return err
				}
				return in.handle(ctx, m)
			})
			in.eventually("they succeed", func() bool { return len(in.ran.all()) == 5 })
			in.must(stop())
			in.replay(5)
			in.wantInAnyOrder(in.ran.all(), both...)
		},
		"the old ones were dismissed": func(in *incident, recreate func()) {
			in.apply(admin.Change{Action: admin.Dismiss}, in.wantOpen(5))
			recreate()
			in.consume(in.handle)
			in.replay(5)
			in.wantInAnyOrder(in.ran.all(), numbered("new", 5)...)
		},
		"the new ones are dismissed": func(in *incident, recreate func()) {
			recreate()
			in.consume(in.handle)
			isOld := func(e admin.Entry) bool { return e.Message.Offset < 5 }
			in.apply(admin.Change{Action: admin.Dismiss}, slices.DeleteFunc(in.wantOpen(10), isOld))
			in.replay(5)
			in.wantInAnyOrder(in.ran.all(), old...)
		},
		"the old ones have left the dead-letter topic": func(in *incident, recreate func()) {
			recreate()
			in.broken.Store(false)
			in.consume(in.handle)
			var end kadm.Offsets
			end.AddOffset(in.group+"-dead", 0, 5, -1)
			_, err := kadm.NewClient(in.client).DeleteRecords(in.Context(), end)
			in.must(err)
			c := admin.Change{Action: admin.Replay, DryRun: true, Force: true}
			in.must(in.operator(true).Apply(in.Context(), c, in.wantOpen(5), func(r admin.Result) {
				if !strings.Contains(fmt.Sprint(r.Err), "its message was not found") {
					in.Errorf("got %v for %v, want its message not to be found", r.Err, r.Entry.Key)
				}
			}))
		},
		"a new one is replayed by its key": func(in *incident, recreate func()) {
			recreate()
			in.broken.Store(false)
			in.consume(in.handle)
			in.options.Order = kafkalistener.OrderNone
			var done []admin.Entry
			for e, err := range in.operator(true).List(in.Context(), admin.Selection{Status: admin.Done}) {
				in.must(err)
				done = append(done, e)
			}
			in.apply(admin.Change{Action: admin.Forget, Force: true}, done[:1])
			forgotten, err := in.operator(true).Get(in.Context(), done[0].Key)
			in.must(err)
			stop := in.startAndJoin()
			in.apply(admin.Change{Action: admin.Replay, Force: true}, []admin.Entry{forgotten})
			in.must(stop())
			in.wantOpen(5)
		},
		"only the key setting is corrected": func(in *incident, _ func()) {
			in.options.Key = key.Func(func(m *key.Message) (string, error) { return "corrected " + string(m.Body), nil })
			in.options.Topics = []key.Topic{{Name: in.orders, SameKeyAs: []string{"custom", "default", "keys"}}}
			in.commit(kadm.Offset{Topic: in.orders, LeaderEpoch: -1})
			in.consume(in.handle)
			in.replay(5)
			in.wantInAnyOrder(in.ran.all(), old...)
		},
	} {
		for keyName, k := range map[string]*key.Extractor{"default key": kafkalistener.DefaultKey(), "business key": key.Keys()} {
			t.Run(name+", "+keyName, func(t *testing.T) {
				onEach(t, 1, func(r *fixture) {
					in := newIncident(r, k)
					if k != kafkalistener.DefaultKey() {
						in.options.Order = kafkalistener.OrderNone
					}
					timestamp := time.Now()
					r.fillRecreated("old", timestamp)
					in.consume(in.handle)
					test(in, func() { r.fillRecreated("new", timestamp) })
				})
			})
		}
	}
}

func TestTheErrorHeaderIsMasked(t *testing.T) {
	const text, want = "Duplicate entry 'ann@example.com' for key 'mail'", "Duplicate entry # for key 'mail'"
	onEach(t, 1, func(r *fixture) {
		r.send("a")
		r.start(kafkalistener.Options{}, func(context.Context, *kgo.Record) error {
			return dedup.Permanent(errors.New(text))
		})
		if got := (kafkalistener.Record{Record: r.read(r.group+"-dead", 1)[0]}).GetProperty("dedup-error"); got != want {
			r.Errorf("got the header %q, want %q", got, want)
		}
	})
}

func TestNoErrorTextKeepsTheTextOutOfTheHeader(t *testing.T) {
	onEach(t, 1, func(r *fixture) {
		r.send("a")
		r.start(kafkalistener.Options{Guard: dedup.Options{NoErrorText: true}}, func(context.Context, *kgo.Record) error {
			return dedup.Permanent(dedup.WithClass("declined", errors.New("card 4111")))
		})
		if got := (kafkalistener.Record{Record: r.read(r.group+"-dead", 1)[0]}).GetProperty("dedup-error"); got != "declined" {
			r.Errorf("got the header %q, want only the class", got)
		}
	})
}

func TestARetryOfAnUnsubscribedTopicBecomesADeadLetter(t *testing.T) {
	t.Parallel()
	for _, order := range []kafkalistener.Order{kafkalistener.OrderKey, kafkalistener.OrderNone} {
		t.Run(order.String(), func(t *testing.T) {
			onEach(t, 1, func(r *fixture) {
				in := newIncident(r, key.Keys())
				in.options.Order = kafkalistener.OrderNone
				in.options.Retries = []time.Duration{3 * time.Second, time.Second, time.Second}
				r.send("a")
				var failed atomic.Bool
				stop := r.start(in.options, func(context.Context, *kgo.Record) error { failed.Store(true); return errTry })
				r.eventually("it fails", failed.Load)
				r.must(stop()) // The stop waits until it is in the retry topic.

				orders := r.orders
				r.orders = r.create("refunds")
				other := in.options
				other.Order = order
				other.Key = key.Body()
				stop = r.start(other, in.handle)
				dead := kafkalistener.Record{Record: r.read(r.group+"-dead", 1)[0]}
				r.must(stop())
				offsets, err := kadm.NewClient(r.client).FetchOffsets(r.Context(), r.group)
				r.must(err)
				lag := r.end(r.group+"-retry") - offsets[r.group+"-retry"][0].At
				got := fmt.Sprint(lag, " ", dead.GetProperty("dedup-retries"), " ", dead.GetProperty("dedup-error"))
				if !strings.HasPrefix(got, "0 3 dedup: no handler for this topic") {
					r.Errorf("got the lag, the retries and the error %q, want 0, 3 and a missing handler", got)
				}

				r.orders = orders
				in.replay(1)
				r.wantInAnyOrder(in.ran.all(), "a")
			})
		})
	}
}

func TestTheMessageIDOfAWarningFindsItsRecord(t *testing.T) {
	onEach(t, 1, func(r *fixture) {
		in := newIncident(r, key.JSON("no"))
		logged := &handlerLog{}
		in.options.MissingKey = key.MissingRun
		in.options.Guard.Logger = slog.New(slog.NewTextHandler(logged, nil))
		r.send("{}")
		in.consume(func(context.Context, *kgo.Record) error { return nil })
		_, rest, _ := strings.Cut(fmt.Sprint(logged.all()), "msgId=")
		id := strings.Fields(rest)[0]
		found, err := in.operator(false).Find(r.Context(), "", id)
		if err != nil || len(found) != 1 || found[0].Status != admin.Done {
			r.Errorf("got %v and %v for %s, want its done record", found, err, id)
		}
	})
}

// The test follows the upgrade step in CHANGELOG.md, from the default key without a checksum.
func TestTheUpgradeOfTheDefaultKeyRepeatsNothing(t *testing.T) {
	onEach(t, 1, func(r *fixture) {
		in := newIncident(r, key.Func(func(m *key.Message) (string, error) {
			id, err := kafkalistener.DefaultKey().Extract(m)
			return id[:strings.LastIndex(id, "@")], err
		}))
		in.options.Order = kafkalistener.OrderNone
		r.send(numbered("a", 4)...)
		in.consume(in.handle)
		dismissed := in.wantOpen(4)[0]
		in.apply(admin.Change{Action: admin.Dismiss}, []admin.Entry{dismissed})
		r.send(numbered("b", 20)...)
		in.replay(3)
		in.consume(in.handle)

		in.options.Key = kafkalistener.DefaultKey()
		r.send("c")
		in.consume(in.handle)
		in.wantOpen(0)
		if got := in.ran.all(); len(got) != 24 || len(slices.Compact(slices.Sorted(slices.Values(got)))) != 24 {
			r.Errorf("got the runs %v, want each of 24 orders once", got)
		}
	})
}
