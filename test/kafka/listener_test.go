package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
)

func TestEachKeyRunsOnceAndAllOffsetsAreCommitted(t *testing.T) {
	onEach(t, 3, eachKeyRunsOnce)
}

func eachKeyRunsOnce(r *fixture) {
	ran := &handlerLog{}
	var want []string
	for i := range 300 {
		want = append(want, fmt.Sprintf("%c-%03d", 'a'+i%7, i))
	}
	r.send(want...)
	r.send(want[:100]...)
	stop := r.start(kafkalistener.Options{}, func(_ context.Context, m *kgo.Record) error {
		ran.add(string(m.Value))
		return nil
	})
	r.eventually("all run", func() bool { return len(ran.all()) >= len(want) })
	r.eventually("all duplicates are skipped", func() bool { return r.duplicates.Load() >= 100 })
	if err := stop(); err != nil {
		r.Fatal(err)
	}
	got := ran.all()
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		r.Errorf("got %d runs, want each of %d once", len(got), len(want))
	}
	if n := r.lag(); n != 0 {
		r.Errorf("got %d records that are not committed, want none", n)
	}
}

func TestRecordsWithTheSameKafkaKeyKeepTheirOrder(t *testing.T) {
	onEach(t, 2, keepsOrder)
}

func keepsOrder(r *fixture) {
	ran := &handlerLog{}
	for i := range 60 {
		r.send(fmt.Sprintf("%c-%02d", 'a'+i%3, i))
	}
	fail := fails(1, errTry)
	r.start(kafkalistener.Options{Retries: []time.Duration{time.Millisecond}}, func(_ context.Context, m *kgo.Record) error {
		time.Sleep(time.Millisecond)
		if err := fail(string(m.Value)); err != nil {
			return err
		}
		ran.add(string(m.Value))
		return nil
	})
	r.eventually("all run", func() bool { return len(ran.all()) >= 60 })
	for _, key := range []string{"a", "b", "c"} {
		got := slices.DeleteFunc(ran.all(), func(s string) bool { return !strings.HasPrefix(s, key) })
		if len(got) != 20 || !slices.IsSorted(got) {
			r.Errorf("got %v, want 20 in order", got)
		}
	}
}

func TestRecordsWithoutAKafkaKeyKeepTheirOrder(t *testing.T) {
	onEach(t, 1, func(r *fixture) {
		var records []*kgo.Record
		var want []string
		for i := range 200 {
			want = append(want, fmt.Sprint(i))
			records = append(records, &kgo.Record{Topic: r.orders, Value: []byte(want[i])})
		}
		r.must(r.client.ProduceSync(r.Context(), records...).FirstErr())
		ran := &handlerLog{}
		fail := fails(1, errTry)
		r.start(kafkalistener.Options{Retries: []time.Duration{time.Millisecond}}, func(_ context.Context, m *kgo.Record) error {
			time.Sleep(time.Duration(m.Offset%3) * time.Millisecond)
			if m.Offset%50 == 0 && fail(string(m.Value)) != nil {
				return errTry
			}
			ran.add(string(m.Value))
			return nil
		})
		r.eventually("all run", func() bool { return len(ran.all()) >= len(want) })
		if got := ran.all(); !slices.Equal(got, want) {
			r.Errorf("got %v, want them in order", got)
		}
	})
}

func TestPermanentFailureGoesToDeadLetterTopic(t *testing.T) {
	for _, order := range []kafkalistener.Order{kafkalistener.OrderKey, kafkalistener.OrderPartition, kafkalistener.OrderNone} {
		t.Run(order.String(), func(t *testing.T) {
			onEach(t, 1, func(r *fixture) { buries(r, order) })
		})
	}
}

func buries(r *fixture, order kafkalistener.Order) {
	ran := &handlerLog{}
	r.send("a-bad", "b-hopeless", "c-good")
	stop := r.start(kafkalistener.Options{
		Order: order, Retries: []time.Duration{time.Millisecond, 2 * time.Millisecond},
	}, func(_ context.Context, m *kgo.Record) error {
		ran.add(string(m.Value))
		switch string(m.Value) {
		case "a-bad":
			return errors.New("out of stock")
		case "b-hopeless":
			return dedup.Permanent(errors.New("no such customer"))
		}
		return nil
	})
	got := map[string]string{}
	for _, m := range r.read(r.group+"-dead", 2) {
		get := kafkalistener.Record{Record: m}.GetProperty
		got[string(m.Value)] = get("dedup-topic") + " " + get("dedup-retries") + " " + get("dedup-error")
	}
	want := map[string]string{"a-bad": r.orders + " 2 out of stock", "b-hopeless": r.orders + " 0 no such customer"}
	for body, text := range want {
		if got[body] != text {
			r.Errorf("%s: got %q, want %q", body, got[body], text)
		}
	}
	r.eventually("the good one runs", func() bool { return slices.Contains(ran.all(), "c-good") })
	if err := stop(); err != nil {
		r.Fatal(err)
	}
	runs := ran.all()
	if n := len(slices.DeleteFunc(runs, func(s string) bool { return s != "a-bad" })); n != 3 {
		r.Errorf("got %d runs of the bad one, want 3", n)
	}
	if n := r.lag(); n != 0 {
		r.Errorf("got %d records that are not committed, want none", n)
	}
}

// The test follows "Process messages again on purpose" in docs/maintenance.md.
func TestRecordsAreProcessedAgainUnderANewApplication(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 1)
		ran := &handlerLog{}
		consume := func(application string, bodies ...string) {
			stop := r.start(kafkalistener.Options{Application: application}, func(_ context.Context, m *kgo.Record) error {
				ran.add(string(m.Value))
				return nil
			})
			r.send(bodies...)
			time.Sleep(10 * time.Second)
			r.must(stop())
		}
		consume("", "old", "old")
		var start kadm.Offsets
		start.AddOffset(r.orders, 0, 0, -1)
		r.must(kadm.NewClient(r.client).CommitAllOffsets(t.Context(), r.group, start))
		consume("billing-2", "meanwhile")
		consume("billing-2", "meanwhile", "old")
		r.wantInAnyOrder(ran.all(), "old", "old", "meanwhile")
	})
}
