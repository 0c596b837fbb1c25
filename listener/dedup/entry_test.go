package dedup

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestEntriesWithOneIDAreKeptApart(t *testing.T) {
	es, want, chance := entries{}, map[store.Key]*entry{}, rand.New(rand.NewPCG(1, 2))
	for step := range 10_000 {
		k := store.Key{Tag: strconv.Itoa(chance.IntN(4)), ID: strconv.Itoa(chance.IntN(2))}
		switch e := es.find(&k); {
		case e != want[k] || len(es) > len(want):
			t.Fatalf("step %d, %v: got %+v among %d IDs, want %+v among %d keys", step, k, e, len(es), want[k], len(want))
		case e == nil:
			want[k] = &entry{key: k}
			es.add(want[k])
		default:
			delete(want, k)
			es.remove(e)
		}
	}
}
