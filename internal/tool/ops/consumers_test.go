package ops_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/keycheck"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/grpcmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// run saves the settings and the report of a process that runs now, and reads the topic t.
func (f *deadLetterFixture) run(topic status.Values) { f.runOn("", topic) }

func (f *deadLetterFixture) runOn(broker string, topic status.Values) {
	w := status.NewWriter(f.store, "g", store.NewOwner())
	topics := map[string]status.Values{"t": topic}
	w.SetSettings(status.Settings{Group: "g", Application: "g", Broker: broker, Topics: topics}, day)
	f.check(w.SendReport(f.Context(), status.ProcessState{}))
}

func TestReplayUsesShortestRetentionSinceMessageWasSent(t *testing.T) {
	for name, c := range map[string]struct {
		canaryAt int // the hour in which it runs; the message is sent in hour 1, and replayed in hour 3
		want     error
	}{
		"the canary stopped before the message": {0, nil},
		"the canary has stopped since":          {2, catalog.NeedsForce},
		"the canary is running":                 {3, catalog.NeedsForce},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newDeadLetterFixture(t)
				f.watch(time.Time{})
				var m inspect.Message
				for hour := range 4 {
					time.Sleep(time.Hour)
					f.run(status.Values{"retention": "24h0m0s"})
					if hour == c.canaryAt {
						f.run(status.Values{"retention": "30m0s"})
					}
					if hour == 1 {
						m = f.add("A", inspect.Message{}, nil)
					}
				}
				if err := f.apply(ops.Replay, false, atOffsetZero(m)); !errors.Is(err, c.want) {
					t.Errorf("got %v, want %v", err, c.want)
				}
			})
		})
	}
}

func TestAKeyWithoutARecordNeedsTheTagOfSomeVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		f.run(status.Values{"tags": "stopped"})
		time.Sleep(time.Hour)
		f.run(status.Values{"tags": "old"})
		f.run(status.Values{"tags": "new || newer"})
		for tag, want := range map[string]error{"stopped": nil, "old": nil, "newer": nil, "typo": catalog.NotConsumed} {
			e := f.get(inspect.Message{Key: store.Key{Application: "g", Topic: "t", Tag: tag, ID: "A"}})
			if err := f.apply(ops.MarkDone, false, e); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", tag, err, want)
			}
		}
	})
}

func TestAKeyWithoutARecordMustFitSomeCurrentKeySetting(t *testing.T) {
	hash := strings.Repeat("0a", 32)
	v2 := status.Values{"key": "v2:{json:no}"}
	orDefault := status.Values{"key": "v2:{json:no}", "missing_key": "run"}
	for name, c := range map[string]struct {
		broker             string
		stopped            status.Values
		running            status.Values
		sameAs             string
		accepted, rejected []string
	}{
		"a prefix": {
			running:  v2,
			accepted: []string{"v2:A", "v2:\n\xff", "v2:" + strings.Repeat("A", 300)},
			rejected: []string{"A", "v2:", "V2:A", "xv2:A", strings.Repeat("A", 300)},
		},
		"two fields": {
			running: status.Values{"key": "{json:shop}/{json:no}"}, accepted: []string{"s/A", "s/A/B"},
			rejected: []string{"A", "/A"},
		},
		"literal braces and a hash": {
			running: status.Values{"key": "{{eu}}.{body}"}, accepted: []string{"{eu}." + hash},
			rejected: []string{"{eu}x" + hash, "{eu}.A"},
		},
		"the body":          {running: status.Values{"key": "body"}, accepted: []string{hash}, rejected: []string{"A"}},
		"one field":         {running: status.Values{"key": "{json:no}"}, accepted: []string{"A"}},
		"a function":        {running: status.Values{"key": status.Function}, accepted: []string{"A"}},
		"a later syntax":    {running: status.Values{"key": "v2:{xml:no}"}, accepted: []string{"A"}},
		"a stopped version": {stopped: status.Values{"key": "keys"}, running: v2, rejected: []string{"A"}},
		"an equivalent setting": {
			running: v2, sameAs: "old-{keys} without tag", accepted: []string{"old-A"}, rejected: []string{"A"},
		},
		"RocketMQ's default key": {
			broker: status.RocketMQ, running: orDefault, rejected: []string{"A", "urn:a:b"},
			accepted: []string{hash[:32] + "::mf3k2", "order-1:mf3k2:" + hash[:32], grpcmsg.DefaultKey("01AB", nil)},
		},
		"a tombstone": {
			broker: status.Kafka, running: v2, accepted: []string{"0@7@mf3k2@0000abcd"}, rejected: []string{"A"},
		},
		"shadow mode":                  {running: status.Values{"key": "body", "mode": "shadow"}, accepted: []string{"A"}},
		"another client's default key": {running: orDefault, accepted: []string{"A"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newDeadLetterFixture(t)
				if c.stopped != nil {
					f.run(c.stopped)
					time.Sleep(time.Hour)
				}
				f.runOn(c.broker, c.running)
				if c.sameAs != "" {
					setting := keycheck.Setting{Name: c.running["key"], SameAs: []string{c.sameAs}}
					checked := keycheck.New(f.store, "g", func(string) keycheck.Setting { return setting }, slog.Default())
					_, err := contract.Single(checked.Store()).Claim(t.Context(), store.Claim{
						Key: keyWithID("v2:B"), Owner: store.NewOwner(), Lease: time.Minute, AttemptRetention: time.Hour,
					})
					f.check(err)
				}
				for _, id := range c.rejected {
					for _, action := range []ops.Action{ops.MarkDone, ops.Forget, ops.Release, ops.Replay} {
						err := f.apply(action, true, f.get(inspect.Message{Key: keyWithID(id)}))
						if err == nil || !strings.Contains(err.Error(), c.running["key"]) {
							t.Errorf("%s %.9q: got %v, want the setting", action, id, err)
						}
					}
					if _, err := (*admin.Admin)(f.admin).Find(t.Context(), "", id); !errors.Is(err, store.ErrInvalid) {
						t.Errorf("Find %.9q: got %v, want ErrInvalid", id, err)
					}
				}
				for _, id := range c.accepted {
					k, _ := store.ParseKey(keyWithID(id).String()) // A long ID becomes a digest.
					f.check(f.apply(ops.MarkDone, false, f.get(inspect.Message{Key: k})))
				}
			})
		})
	}
}

func keyWithID(id string) store.Key { return store.Key{Application: "g", Topic: "t", ID: id} }

func TestADeadLetterOrAnotherVersionOutranksAKeySetting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		f.run(status.Values{"key": "v2:{keys}"})
		f.check(f.apply(ops.MarkDone, false, f.get(f.add("A", inspect.Message{}, &status.Failure{}))))
		f.run(status.Values{"key": "keys"})
		time.Sleep(3 * time.Second)
		if m, err := f.admin.CheckID(t.Context(), keyWithID("B")); err != nil || m != (ops.Mismatch{}) {
			t.Errorf("during a deploy: got %v, %v, want no mismatch", m, err)
		}
	})
}

func TestAnIDThatOnlySomeTopicsCanHaveGetsANote(t *testing.T) {
	f := newDeadLetterFixture(t)
	w := status.NewWriter(f.store, "g", store.NewOwner())
	topics := map[string]status.Values{"t": {"key": "keys"}, "u": {"key": "body"}}
	w.SetSettings(status.Settings{Group: "g", Application: "g", Topics: topics}, day)
	f.check(w.SendReport(f.Context(), status.ProcessState{}))
	for topic, want := range map[string]ops.Mismatch{
		"": {Note: catalog.ImpossibleInSome}, "t": {}, "u": {Reason: catalog.ImpossibleID},
	} {
		got, err := f.admin.CheckID(t.Context(), store.Key{Topic: topic, ID: "A"})
		if err != nil || !errors.Is(got.Note, want.Note) || !errors.Is(got.Reason, want.Reason) {
			t.Errorf("topic %q: got %v, %v, want %v", topic, got, err, want)
		}
	}
}

func TestRelatedKeysHaveTheIDAsOneWholeField(t *testing.T) {
	const typed = "{json:type}/{json:no}"
	for name, c := range map[string]struct{ expression, older, dead, id, want string }{
		"the last field":       {typed, "", "refunded/A1 paid/A11 paid/A2", "A1", "refunded/A1"},
		"a key is listed once": {typed, "", "7/A1 7/A1 17/A1", "7", "7/A1"},
		"escapes are undone":   {typed, "", "7%2F%25/A1 7/%", "7/%", "7%2F%25/A1"},
		"a version prefix":     {"v2:{json:no}", "", "v2:A1 A1", "A1", "v2:A1"},
		"constant text":        {"v2/{json:no}", "", "v2/A1", "v2", ""},
		"the topic or the tag": {"{topic}/{tag}/{json:no}", "", "t/t/A1 t/x/t", "t", "t/x/t"},
		"no template":          {"json:no", "", "paid/A1 A1", "A1", ""},
		"alternatives":         {"{json:type}/{json:id || json:no}", "", "paid/A1", "A1", "paid/A1"},
		"a stopped version":    {"v2:{json:no}", typed, "paid/A1", "A1", "paid/A1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newDeadLetterFixture(t)
				f.run(status.Values{"key": c.older})
				time.Sleep(time.Hour)
				f.run(status.Values{"key": c.expression})
				for id := range strings.FieldsSeq(c.dead) {
					f.add(id, inspect.Message{}, &status.Failure{})
				}
				r := f.admin.Related(t.Context(), "", c.id, nil)
				var got []string
				for _, e := range r.Keys {
					got = append(got, e.Key.ID)
				}
				if strings.Join(got, " ") != c.want || r.Count != len(got) || r.Unseen != nil {
					t.Errorf("got %q of %d and %v, want %q", got, r.Count, r.Unseen, c.want)
				}
			})
		})
	}
}

func TestRelatedKeysAreOpenAndBounded(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.run(status.Values{"key": "{json:shop}/{json:no}"})
	for i := range 25 {
		f.add(fmt.Sprint("7/", i), inspect.Message{}, &status.Failure{})
	}
	f.check(f.apply(ops.Dismiss, false, f.list().Open[0]))
	f.add("7/"+strings.Repeat("x", 60_000), inspect.Message{}, &status.Failure{})
	r := f.admin.Related(t.Context(), "", "7", nil)
	if r.Count != 24 || len(r.Keys) != 20 || !errors.Is(errors.Join(r.Unseen...), catalog.DigestsNotSearched) {
		t.Errorf("got %d of %d and %v, want 20 of 24 and a note about the long key", len(r.Keys), r.Count, r.Unseen)
	}
	if r := f.admin.Related(t.Context(), "other", "7", nil); r.Count > 0 || r.Note() != nil {
		t.Errorf("got %+v for another topic, want nothing", r)
	}
}

func TestAMarkedKeyWithoutATagDoesNotExcuseTheNext(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.run(status.Values{"key": "keys"})
	f.check(f.apply(ops.MarkDone, false, f.get(inspect.Message{Key: keyWithID("before any message")})))
	tagged := store.Key{Application: "g", Topic: "t", Tag: "paid", ID: "A"}
	f.check(f.store.PutMetadata(t.Context(), []store.Metadata{status.ScopeOf(tagged).Metadata(day)}))
	f.check(f.apply(ops.MarkDone, true, f.get(inspect.Message{Key: keyWithID("B")})))
	err := f.apply(ops.MarkDone, false, f.get(inspect.Message{Key: keyWithID("C")}))
	if !errors.Is(err, catalog.MissingTag) {
		t.Errorf("got %v, want %v", err, catalog.MissingTag)
	}
	if found, err := f.admin.Find(t.Context(), "", "B"); err != nil || len(found) != 1 {
		t.Errorf("got %v, %v, want the forced key", found, err)
	}
}

// oneShardUp can read only the record of one key.
type oneShardUp struct {
	store.Store
	up store.Key
}

func (s oneShardUp) Get(ctx context.Context, k store.Key) (store.Record, error) {
	if k != s.up {
		return store.Record{}, errors.New("connection refused")
	}
	return s.Store.Get(ctx, k)
}

func TestAFullKeyWorksWhileAnotherShardIsDown(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.complete(inspect.Message{Key: keyWithID("done")}, 0)
	for _, k := range []store.Key{keyWithID("done"), keyWithID("absent")} {
		f.use(oneShardUp{f.store, k})
		if m, err := f.admin.Interpret(t.Context(), "", k.String()); err != nil || m.Key != k {
			t.Errorf("got %v, %v, want %v", m, err, k)
		}
	}
	if m, err := f.admin.Interpret(t.Context(), "", "urn:shop:order:1"); err == nil {
		t.Errorf("an ID: got %v, want an error", m)
	}
}
