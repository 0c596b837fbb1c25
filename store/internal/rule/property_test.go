package rule_test

import (
	"math/rand/v2"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// walk takes random steps on one record.
type walk struct {
	row    rule.Record
	now    int64
	tokens []store.Owner
	random *rand.Rand
	drawn  int64 // the highest number
}

func TestEveryStepLeavesARecordThatATableMayHold(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		w := &walk{now: now, random: rand.New(rand.NewPCG(seed, 0))}
		for _, message := range []uint64{0, 0, 1, 2} {
			w.tokens = append(w.tokens, store.NewOwner().For(message))
		}
		for range 60 {
			step := w.step()
			if !w.wellFormed() {
				t.Fatalf("seed %d, %s: got %+v at %d, want an expiry within its life, no negative attempts and the number %d",
					seed, step, w.row, w.now, w.drawn)
			}
			w.now += w.duration() * w.random.Int64N(3) / 2
		}
	}
}

func (w *walk) step() string {
	token := w.tokens[w.random.IntN(len(w.tokens))]
	switch n := w.random.IntN(8); n {
	case 0, 1, 2:
		c := store.Claim{Owner: token, Lease: ms(w.duration()), AttemptRetention: ms(w.duration())}
		w.row.Claim(&c, w.now)
		return "claim"
	case 3, 4, 5:
		s := store.Settlement{
			Owner: token, End: store.Complete + store.End(n-3), Retention: ms(w.duration()), Ran: w.random.IntN(2) == 0,
		}
		w.row.Settle(&s, w.now)
		return s.End.String()
	case 6:
		_, _ = w.row.Renew(token, w.now) // whether it owns the key is luck
		return "renewal"
	}
	if n, err := w.row.NextFencingToken(token, w.now); err == nil && n > w.drawn {
		w.drawn = n
	}
	return "fence"
}

func (w *walk) duration() int64 { return int64(1+w.random.IntN(20)) * 10 }

func (w *walk) wellFormed() bool {
	r := w.row
	if r.Absent(w.now) {
		return true
	}
	life := map[string]int64{
		rule.Consuming: r.Lease + r.AttemptRetention, rule.Released: r.AttemptRetention,
		rule.Consumed: r.Retention, rule.Dead: r.Retention,
	}[r.Status]
	return r.Expires <= w.now+life && life > 0 && r.Attempts >= 0 && r.Runs <= r.Attempts && r.FencingToken == w.drawn
}
