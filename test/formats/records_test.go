package formats

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

func TestRecordsOfEveryVersionAreRead(t *testing.T) {
	t.Parallel()
	for file, start := range map[string]func(*testing.T) server{
		"redis.txt":         func(t *testing.T) server { return newRedis(t, redisstore.Options{}) },
		"redis-compact.txt": func(t *testing.T) server { return newRedis(t, redisstore.Options{Compact: 5_000_000}) },
		"mysql.sql":         newMySQL,
		"postgres.sql":      newPostgres,
		"sqlite.sql":        newSQLite,
	} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			inEveryVersion(t, file, func(t *testing.T) string {
				s := start(t)
				records := s.open(t)
				for _, c := range recordCases {
					c.write(t, records)
				}
				return s.dump(t)
			}, func(t *testing.T, dump string) {
				s := start(t)
				s.load(t, dump)
				records := s.open(t)
				for _, c := range recordCases {
					t.Run(c.name, func(t *testing.T) { c.read(t, records) })
				}
			})
		})
	}
}

var (
	owner     = store.Owner{2, 2, 3, 4, 5, 6, 7, 8}.For(42)
	longOrder = strings.Repeat("订单", 50) // Stores hash an ID of over 255 bytes.
)

// In each case, write produces the data that is saved for a release, and read checks that later versions understand
// it. If you add a case, skip its read for the older folders in testdata, which lack its data.
var recordCases = []struct {
	name        string
	write, read func(*testing.T, store.Store)
}{
	{ // This case must come first, because the consumers of the other cases register their key settings again.
		name:  "a changed key setting is rejected",
		write: func(t *testing.T, s store.Store) { newConsumer(t, s, topics...).deliver(order("first"), succeed) },
		read: func(t *testing.T, s store.Store) {
			r := newConsumer(t, s, key.Topic{Name: "orders", Key: key.Keys()}).deliver(order("new"), succeed)
			if !strings.Contains(fmt.Sprint(r.Err), "the store has records of 'json:no'") {
				t.Errorf("got %v and %v, want an error with the old setting", r.Outcome, r.Err)
			}
		},
	},
	{
		name:  "done keys are skipped",
		write: func(t *testing.T, s store.Store) { deliverDoneOrders(t, s, "ran") },
		read:  func(t *testing.T, s store.Store) { deliverDoneOrders(t, s, "skipped") },
	},
	{
		name:  "another amount is a conflict",
		write: func(t *testing.T, s store.Store) { newConsumer(t, s, topics...).deliver(order("amount"), succeed) },
		read: func(t *testing.T, s store.Store) {
			r := newConsumer(t, s, topics...).deliver(message("orders", "amount", 11, 2), succeed)
			expect(t, "conflict", r.Conflict, "true")
			expect(t, "time left", get(t, s, "amount").ExpiresIn.Round(time.Hour), "24h0m0s")
		},
	},
	{
		name: "a running key is busy and keeps its owner",
		write: func(t *testing.T, s store.Store) {
			claim(t, s, "running", time.Hour)
			_, err := s.FencingToken(t.Context(), orderKey("running"), owner)
			must(t, err)
		},
		read: func(t *testing.T, s store.Store) {
			expect(t, "outcome", newConsumer(t, s, topics...).deliver(order("running"), succeed).Outcome, "deferred")
			r := get(t, s, "running")
			expect(t, "record", []any{r.Status, r.Owner.Message(), r.Attempt, r.Runs, r.Lease, r.AttemptRetention},
				"[running 42 1 0 1h0m0s 3h0m0s]")
			expect(t, "has a fencing token", r.FencingToken > 0, "true")
			must(t, contract.Single(s).Renew(t.Context(), orderKey("running"), owner))
		},
	},
	{
		name: "the claim of a crashed consumer is taken over",
		write: func(t *testing.T, s store.Store) {
			claim(t, s, "crashed", time.Millisecond)
			time.Sleep(10 * time.Millisecond) // The lease ends.
		},
		read: func(t *testing.T, s store.Store) {
			r, err := contract.Single(s).Claim(t.Context(), store.Claim{
				Key: orderKey("crashed"), Owner: store.NewOwner(), Lease: time.Hour, AttemptRetention: time.Hour,
			})
			expect(t, "claim", []any{r.State, r.Attempt, err}, "[claimed 2 <nil>]")
		},
	},
	{
		name: "attempts go on counting",
		write: func(t *testing.T, s store.Store) {
			for range 2 {
				newConsumer(t, s, topics...).deliver(order("retrying"), fail)
			}
		},
		read: func(t *testing.T, s store.Store) {
			before := get(t, s, "retrying")
			expect(t, "record", []any{before.Status, before.Attempt, before.Runs}, "[retrying 2 2]")
			c := newConsumer(t, s, topics...)
			third := c.deliver(order("retrying"), fail)
			expect(t, "third delivery", []any{third.Attempt, third.HandlerFailed}, "[3 true]")
			expect(t, "fourth delivery", c.deliver(order("retrying"), succeed).Outcome, "dead")
		},
	},
	{
		name: "a dead letter stays dead, and a new message with its key runs",
		write: func(t *testing.T, s store.Store) {
			newConsumer(t, newRecorder(s), topics...).deliver(order("dead"), reject)
		},
		read: func(t *testing.T, s store.Store) {
			c := newConsumer(t, s, topics...)
			expect(t, "status", get(t, s, "dead").Status, "dead")
			expect(t, "the dead letter runs", c.deliver(order("dead"), succeed).Outcome == dedup.Ran, "false")
			expect(t, "new message", c.deliver(message("orders", "dead", 10, 2), succeed).Outcome, "ran")
		},
	},
	{
		name: "a dead letter of an ordered queue does not run after a rewind",
		write: func(t *testing.T, s store.Store) {
			g := newGuard(t, s)
			dedup.ListenerGuard{Guard: g}.MarkDead(t.Context(), ordered, g.Deliver(t.Context(), ordered, fail))
		},
		read: func(t *testing.T, s store.Store) {
			if r := newGuard(t, s).Deliver(t.Context(), ordered, succeed); !errors.Is(r.Err, dedup.ErrDeadLettered) {
				t.Errorf("got %v and %v, want ErrDeadLettered", r.Outcome, r.Err)
			}
		},
	},
	{
		name: "steps do not run again",
		write: func(t *testing.T, s store.Store) {
			expect(t, "steps", deliverSteps(t, s), "[reserve print charge] {R-1 2} true true")
		},
		read: func(t *testing.T, s store.Store) {
			r := newConsumer(t, s, topics...).deliver(message("orders", "steps", 11, 2), succeed)
			expect(t, "another amount conflicts", r.Conflict, "true")
			expect(t, "steps", deliverSteps(t, s), "[] {R-1 2} true true")
		},
	},
	{
		name:  "a transaction is not repeated",
		write: func(t *testing.T, s store.Store) { transact(t, s, "ran") },
		read:  func(t *testing.T, s store.Store) { transact(t, s, "skipped") },
	},
	{
		name: "metadata and heartbeats are found",
		write: func(t *testing.T, s store.Store) {
			entry := store.Metadata{Group: "a \"group\"", Name: "name", Text: "a|text", Retention: time.Hour}
			must(t, s.PutMetadata(t.Context(), []store.Metadata{entry}))
			_, err := s.Heartbeat(t.Context(), store.Heartbeat{Application: group, Node: owner, Number: 7, LossSuspected: true})
			must(t, err)
		},
		read: func(t *testing.T, s store.Store) {
			entries, err := s.GetMetadata(t.Context(), []string{"a \"group\""})
			if len(entries) != 1 {
				t.Fatalf("got %v and %v, want one entry", entries, err)
			}
			expect(t, "entry", []any{entries[0].Name, entries[0].Text, entries[0].Age < time.Hour}, "[name a|text true]")
			replies, err := s.Heartbeat(t.Context(), store.Heartbeat{Application: group, Node: owner, Number: 8})
			must(t, err)
			for _, r := range replies { // SQLite keeps no heartbeats.
				expect(t, "last heartbeat, and a suspected loss", []any{r.Before, r.SinceLossSuspected >= 0}, "[7 true]")
			}
		},
	},
	{
		name: "keys with recent and unassigned characters are skipped, and their entries are found",
		write: func(t *testing.T, s store.Store) {
			deliverUnicodeOrders(t, s, "ran")
			entry := store.Metadata{Name: status.MetaOperator, Text: "ann", Retention: time.Hour}
			entry.Group = status.KeyGroup(orderKey(unicodeOrders[0]))
			must(t, s.PutMetadata(t.Context(), []store.Metadata{entry}))
		},
		read: func(t *testing.T, s store.Store) {
			if inFormat1(t) {
				return
			}
			deliverUnicodeOrders(t, s, "skipped")
			entries, err := s.GetMetadata(t.Context(), []string{status.KeyGroup(orderKey(unicodeOrders[0]))})
			expect(t, "entries", []any{len(entries), err}, "[1 <nil>]")
		},
	},
	{
		name:  "a step result with every kind of field is decoded",
		write: func(t *testing.T, s store.Store) { deliverReceipt(t, s, newReceipt()) },
		read: func(t *testing.T, s store.Store) {
			if inFormat1(t) {
				return
			}
			if got, want := deliverReceipt(t, s, receipt{}), newReceipt(); !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, want %+v", got, want)
			}
		},
	},
}

// Unicode 17 has not assigned the characters of the last order.
var unicodeOrders = []string{"A" + recentRunes, "\U0002EBF0", "\U0001FAE9", "\u0378\U0003FFF0"}

func deliverUnicodeOrders(t *testing.T, s store.Store, want string) {
	c := newConsumer(t, s, topics...)
	for _, number := range unicodeOrders {
		m := order(number)
		m.Body = []byte(`{"no": "` + number + `", "amount": 10.50}`) // The escapes of %q are not valid in JSON.
		expect(t, number, c.deliver(m, succeed).Outcome, want)
	}
}

var ordered = dedup.Delivery{Key: orderKey("ordered"), Message: 42, Ordered: true}

func deliverDoneOrders(t *testing.T, s store.Store, want string) {
	c := newConsumer(t, s, topics...)
	for _, topic := range topics {
		expect(t, topic.Name, c.deliver(message(topic.Name, "A1:{x}%", 10, 1), succeed).Outcome, want)
	}
	expect(t, "long key", c.deliver(order(longOrder), succeed).Outcome, want)
}

// deliverSteps runs a handler with three steps: one succeeds, one has a result that is too long to save, and one has
// an unknown outcome. The summary lists the steps that ran, the result of the first step, and whether the other two
// returned ErrStepResultLost and ErrStepUnknown.
func deliverSteps(t *testing.T, s store.Store) (summary string) {
	type reservation struct {
		ID    string
		Items int
	}
	newConsumer(t, s, topics...).deliver(order("steps"), func(ctx context.Context) error {
		var ran []string
		result, _ := dedup.Step(ctx, "reserve", func(context.Context) (reservation, error) { // An error leaves it zero.
			ran = append(ran, "reserve")
			return reservation{"R-1", 2}, nil
		})
		_, lost := dedup.Step(ctx, "print", func(context.Context) (string, error) {
			ran = append(ran, "print")
			return strings.Repeat("too long", 10_000), nil
		})
		_, unknown := dedup.StepOnce(ctx, "charge", func(context.Context) (int, error) {
			ran = append(ran, "charge")
			return 0, errDown
		})
		summary = fmt.Sprint(ran, result, errors.Is(lost, dedup.ErrStepResultLost), errors.Is(unknown, dedup.ErrStepUnknown))
		return errDown
	})
	return summary
}

func transact(t *testing.T, s store.Store, want string) {
	if _, ok := s.(store.Transactor); !ok {
		return
	}
	insertNothing := func(context.Context, *sql.Tx) error { return nil }
	outcome, err := newGuard(t, s).DoTx(t.Context(), orderKey("inbox"), dedup.Policy{}, insertNothing)
	must(t, err)
	expect(t, "outcome", outcome, want)
	expect(t, "the owner is a transaction", get(t, s, "inbox").Owner.IsTx(), "true")
}

func newGuard(t *testing.T, s store.Store) *dedup.Guard {
	g, err := dedup.New(s, dedup.Options{Logger: quiet, CallTimeout: callTimeout})
	must(t, err)
	return g
}

func claim(t *testing.T, s store.Store, order string, lease time.Duration) {
	_, err := contract.Single(s).Claim(t.Context(), store.Claim{
		Key: orderKey(order), Owner: owner, Lease: lease, AttemptRetention: 3 * time.Hour,
	})
	must(t, err)
}

func get(t *testing.T, s store.Store, order string) store.Record {
	t.Helper()
	r, err := s.Get(t.Context(), orderKey(order))
	must(t, err)
	return r
}
