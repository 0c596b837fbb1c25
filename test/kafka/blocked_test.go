package kafka_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
)

func TestAnOperatorFreesABlockedPartition(t *testing.T) {
	t.Parallel()
	d := newDriver(t)
	d.order = kafkalistener.OrderPartition
	brokertest.FreeBlockedQueue(brokertest.NewFixture(t, d))
}

func TestAMistypedKeyKeepsTheOrderOfAPartition(t *testing.T) {
	t.Parallel()
	for name, scenario := range map[string]func(*brokertest.Fixture){
		"during the retries": brokertest.MistypedKey, "after the retries": brokertest.MistypedKeyAfterRetries,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDriver(t)
			d.order = kafkalistener.OrderPartition
			f := brokertest.NewFixture(t, d)
			f.Ordered = true
			scenario(f)
		})
	}
}

func TestARecordThatFailsAloneBlocksNoPartition(t *testing.T) {
	t.Parallel()
	d := newDriver(t)
	d.order = kafkalistener.OrderPartition
	brokertest.FailAlone(brokertest.NewFixture(t, d))
}

func TestDeadLettersCountOnceInEachOrder(t *testing.T) {
	t.Parallel()
	for _, order := range []kafkalistener.Order{kafkalistener.OrderKey, kafkalistener.OrderPartition} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			t.Parallel()
			d := newDriver(t)
			d.order = order
			brokertest.CountDeadLetters(brokertest.NewFixture(t, d))
		})
	}
}

func TestAPartitionClaimsItsNextRecordWhileASuccessIsRecorded(t *testing.T) {
	t.Parallel()
	d := newDriver(t)
	d.order = kafkalistener.OrderPartition
	d.Create(orders, 1)
	brokertest.ClaimNextEarly(brokertest.NewFixture(t, d))
}

func TestADeadLetterRequestSparesItsBatchAndReachesTheNextOwner(t *testing.T) {
	t.Parallel()
	d := newDriver(t)
	d.order = kafkalistener.OrderKeyOnly // The records have no Kafka keys, so they run together.
	f := brokertest.NewFixture(t, d)
	moved := make(chan struct{})
	f.Handle = func(ctx context.Context, m brokertest.Message, _ int) error {
		if string(m.Body) == "pauses" {
			return dedup.RetryAfter(brokertest.ErrHandler, time.Hour)
		}
		select {
		case <-moved:
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	f.Create(orders, 1)
	first := f.Consume()
	f.Send(orders, brokertest.Order("hangs"), brokertest.Order("neighbor"), brokertest.Order("pauses"))
	a, err := admin.New(f.Store, admin.Options{ChangeLog: f.Options.Guard.Logger})
	f.Must(err)
	var b admin.Blocked
	f.Await("three records for which nothing waits", func() bool {
		b, err = a.Blocked(t.Context(), "", 0)
		return err == nil && len(b.Alone) == 3 && len(b.Queues) == 0
	})
	unblock := func(id string, wait time.Duration) error {
		i := slices.IndexFunc(b.Alone, func(q admin.BlockedQueue) bool { return strings.HasSuffix(q.Key, id) })
		_, err := a.Unblock(t.Context(), admin.Change{Who: "test", Reason: "it blocks", Wait: wait}, b.Alone[i])
		return err
	}
	f.Must(unblock("hangs", 2*time.Minute))
	close(moved)
	f.Must(first.Stop())
	f.AwaitGauge(first, "queue_blocked_seconds", 0)
	if err := unblock("pauses", -1); !errors.Is(err, admin.ErrStillBlocked) {
		t.Fatalf("without a consumer: got %v, want %v", err, admin.ErrStillBlocked)
	}
	f.Consume()
	f.AwaitDeadLetter("pauses")
	f.AwaitRuns(1, "hangs", "neighbor", "pauses")
}

func TestATombstoneRunsUnlessMissingKeyIsSet(t *testing.T) {
	t.Parallel()
	decoding := func(mark func(error) error) *key.Extractor {
		return key.Func(func(m *key.Message) (string, error) {
			var body struct{ No string }
			if err := json.Unmarshal(m.Body, &body); err != nil {
				return "", mark(err)
			}
			return body.No, nil
		})
	}
	for name, c := range map[string]struct {
		options brokertest.Options
		value   []byte
		dead    bool
	}{
		"by default":         {},
		"in shadow mode":     {options: brokertest.Options{Policy: dedup.Policy{Mode: dedup.Shadow}}},
		"with a fingerprint": {options: brokertest.Options{Fingerprint: key.JSON("no")}},
		"the fingerprint function fails": {options: brokertest.Options{
			Key: key.Property(brokertest.IDHeader), Fingerprint: decoding(func(err error) error { return err }),
		}},
		"the key function fails":         {options: brokertest.Options{Key: decoding(func(err error) error { return err })}},
		"the key function rejects":       {options: brokertest.Options{Key: decoding(dedup.Permanent)}, dead: true},
		"MissingRetry":                   {options: brokertest.Options{MissingKey: key.MissingRetry}, dead: true},
		"MissingDeadLetter":              {options: brokertest.Options{MissingKey: key.MissingDeadLetter}, dead: true},
		"an empty value is no tombstone": {value: []byte{}, dead: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := brokertest.NewFixture(t, newDriver(t))
			c.options.Guard = f.Options.Guard
			c.options.Key = cmp.Or(c.options.Key, key.JSON("no"))
			c.options.Retries = 1
			f.Options = c.options
			f.Options.Guard.Observer = dedup.ObserverFunc(func(_ context.Context, e dedup.Event) {
				if keyless := e.Fallback || e.Key.ID == ""; keyless != c.dead {
					t.Errorf("the delivery counts toward DedupKeyMissing: got %v, want %v", keyless, c.dead)
				}
			})
			f.Handle = func(_ context.Context, m brokertest.Message, run int) error {
				if m.Body != nil {
					t.Errorf("run %d: got the value %q, want nil", run, m.Body)
				}
				if run == 1 {
					return brokertest.ErrHandler
				}
				return nil
			}
			f.Create(orders, 1)
			f.Consume()
			f.Send(orders, withValue("first", c.value), withValue("second", c.value))
			if c.dead {
				f.AwaitDeadLetter("second")
				f.AwaitRuns(0, "first", "second")
				return
			}
			f.AwaitRuns(2, "first", "second")
			if strings.Contains(f.Logged(), "no business key") {
				t.Error("got a log line about a missing key, want none")
			}
		})
	}
}

func TestAMistypedKeyCanBeCorrectedAfterATombstoneHasRun(t *testing.T) {
	t.Parallel()
	d := newDriver(t)
	d.order = kafkalistener.OrderPartition
	f := brokertest.NewFixture(t, d)
	f.Options.Key = key.JSON("nr")
	f.Options.Retries = 100
	f.Create(orders, 1)
	mistyped := f.Consume()
	f.Send(orders, withValue("tombstone", nil), withValue("order", []byte(`{"no":1}`)))
	f.AwaitLog("level=ERROR", "no business key")
	if !regexp.MustCompile(`message 0@1@\w+: json:nr`).MatchString(f.Logged()) {
		t.Error("got no message ID that consists of the partition, the offset and the timestamp")
	}
	f.AwaitRuns(1, "tombstone")
	f.Must(mistyped.Stop())
	f.AwaitRuns(0, "order")
	f.Options.Key = key.JSON("no")
	f.Consume()
	f.AwaitRuns(1, "tombstone", "order")
}

func withValue(id string, value []byte) brokertest.Message {
	m := brokertest.Order(id)
	m.Body = value
	return m
}
