package listener_test

import (
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestMessagesThatWeSendBackCountOnceAtMost(t *testing.T) {
	one := newRig(t, listener.Options{})
	other := newRigOn(t, listener.Options{}, func(*memstore.Store) store.Store { return one.store })
	finish := func(id string) {
		k := store.Key{Application: "billing", Topic: "orders", ID: id}
		if _, err := store.One(one.store).Complete(t.Context(), k, store.NewOwner(), time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	stopped := func(want int64) {
		t.Helper()
		if got := one.Stats().Duplicates + other.Stats().Duplicates; got != want {
			t.Errorf("got %d duplicates, want %d", got, want)
		}
	}
	finish("done")
	claim(t, one.store, "busy")
	batch := orders("new", "done", "busy")
	consume(t, one.Each(one.handler()), batch...)
	consume(t, other.Each(other.handler()), again(batch...)...)
	stopped(1)
	finish("busy")
	consume(t, other.Each(other.handler()), again(batch...)...)
	stopped(2)
	consume(t, other.Each(other.handler()), batch[0]) // once more than we have sent it back
	stopped(3)

	batch = orders("innocent", "fails") // without us the first would run again
	consume(t, one.Each(one.handler("fails")), batch...)
	consume(t, other.Each(other.handler()), again(batch...)...)
	stopped(4)
}
