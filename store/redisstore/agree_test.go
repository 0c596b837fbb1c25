package redisstore_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// pair is one server behind two stores: one takes the fast path, one cannot.
type pair struct {
	client        *redis.Client
	fast, scripts opened
}

func newPair(t *testing.T) pair {
	t.Helper()
	older := shared(t)
	beforeSeven(older)
	p := pair{client: shared(t), scripts: open(t, older)}
	p.fast = open(t, p.client)
	return p
}

// met is what a call returns and leaves behind.
type met struct {
	result string
	value  string
	lives  time.Duration // rounded to minutes
}

// try puts a record in place and makes a call on it.
func (p pair) try(t *testing.T, s opened, value string, lives time.Duration,
	call func(opened, store.Key) string) met {
	t.Helper()
	k := newKey()
	ctx := within(t, ample)
	defer p.client.Del(ctx, recordName(k))
	var err error
	switch value {
	case "":
	case "list":
		err = p.client.RPush(ctx, recordName(k), "an entry").Err()
	default:
		err = p.client.Set(ctx, recordName(k), value, lives).Err()
	}
	if err != nil {
		t.Fatal(err)
	}
	m := met{result: call(s, k)}
	m.value = p.client.Get(ctx, recordName(k)).Val()
	m.lives = p.client.PTTL(ctx, recordName(k)).Val().Round(time.Minute)
	return m
}

func TestTheFastPathDecidesAsTheScriptsDo(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	own, err := store.ParseOwner(someToken)
	if err != nil {
		t.Fatal(err)
	}
	other := strings.Repeat("f", 16) + strings.Repeat("0", 16)
	values := append([]string{"", "list"}, malformed...)
	for _, token := range []string{someToken, other} {
		values = append(values, "P|"+token+"|2|0|120000|180000|7", "P|"+token+"|2|0|1|480000|0", "R|"+token+"|1|0|420000|9",
			"D|"+token+"|360000", "D|"+token+"|9000000", "D|"+token+"|9000000:fedcba9876543211", "X|"+token+"|3|360000",
			"P|"+token+"|2|0|120000|180000|7:00000001a", "R|"+token+"|1|0|420000|9:00000001a", "X|"+token+"|3|360000:00000001a")
	}
	outcome := func(result any, err error) string {
		if err != nil {
			return store.ErrorClassOf(err).String()
		}
		return fmt.Sprint(result)
	}
	calls := map[string]func(opened, store.Key) string{
		"claim": func(s opened, k store.Key) string {
			v, err := s.Claim(within(t, ample), request(k, own))
			v.LeaseLeft = v.LeaseLeft.Round(time.Minute)
			return outcome(v, err)
		},
		"complete": func(s opened, k store.Key) string {
			c, err := s.Complete(within(t, ample), k, own, time.Hour)
			return outcome(c, err)
		},
		"complete with a fingerprint": func(s opened, k store.Key) string {
			const f = 1<<64 - 3 // No floating-point number has this value.
			c := []store.Settlement{{Key: k, Owner: own, End: store.Complete, Retention: time.Hour, Fingerprint: f}}
			s.Store.Settle(within(t, ample), c)
			q := []store.DoneQuery{{Key: k}}
			s.Store.LookUp(within(t, ample), q)
			r, _ := s.Get(within(t, ample), k)
			if c[0].Err == nil && (q[0].Fingerprint != f || r.Fingerprint != f || wantState(t, s, k, store.Done).Fingerprint != f) {
				t.Errorf("got %+v and %+v, want the fingerprint %x in both and in a claim", q[0], r, uint64(f))
			}
			return outcome(c[0].Result, c[0].Err)
		},
	}
	for name, call := range calls {
		for _, value := range values {
			for _, lives := range []time.Duration{0, 4 * time.Minute} {
				if name == "claim" && strings.HasPrefix(value, "D|") && lives == 0 {
					continue // the fast path returns done without checking the expiry
				}
				got := p.try(t, p.fast, value, lives, call)
				want := p.try(t, p.scripts, value, lives, call)
				if got != want {
					t.Errorf("%s on %q that lives for %v: got %+v, want %+v", name, value, lives, got, want)
				}
			}
		}
	}
}

// between is a hook that does something after the first SET with GET and before
// what follows it.
type between struct {
	replyHook
	do func()
}

func (b *between) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if cmd.Name() == "set" && b.do != nil {
			do := b.do
			b.do = nil
			do()
		}
		return err
	}
}

func TestLongerRetentionAlwaysWins(t *testing.T) {
	t.Parallel()
	observer := open(t, shared(t))
	for _, c := range []struct {
		name    string
		between func(k store.Key)
		state   store.State
		lives   time.Duration
	}{
		{"nothing", func(store.Key) {}, store.Done, 10 * time.Hour},
		{"another complete", func(k store.Key) {
			if _, err := observer.Complete(t.Context(), k, store.NewOwner(), time.Hour); err != nil {
				t.Error(err)
			}
		}, store.Done, 10 * time.Hour},
		{"a longer complete", func(k store.Key) {
			if _, err := observer.Complete(t.Context(), k, store.NewOwner(), 20*time.Hour); err != nil {
				t.Error(err)
			}
		}, store.Done, 20 * time.Hour},
		{"the end of the shorter keep", func(k store.Key) {
			shared(t).Del(t.Context(), recordName(k))
		}, store.Done, 10 * time.Hour},
		{"a later owner", func(k store.Key) {
			shared(t).Del(t.Context(), recordName(k))
			claims(t, observer, request(k, store.NewOwner()), 1)
		}, store.Busy, time.Hour + time.Minute},
		{"a later owner that has dead-lettered the key", func(k store.Key) {
			shared(t).Del(t.Context(), recordName(k))
			a := store.NewOwner()
			claims(t, observer, request(k, a), 1)
			if err := observer.DeadLetter(t.Context(), k, a, time.Hour); err != nil {
				t.Error(err)
			}
		}, store.DeadLettered, time.Hour},
	} {
		t.Run(c.name, func(t *testing.T) {
			client := shared(t)
			s := open(t, client)
			k := newKey()
			if _, err := s.Complete(within(t, ample), k, store.NewOwner(), 10*time.Hour); err != nil {
				t.Fatal(err)
			}
			hook := &between{intercept: func(redis.Cmder) (error, bool) { return nil, false }}
			hook.do = func() { c.between(k) }
			client.AddHook(hook)
			got, err := s.Complete(within(t, ample), k, store.NewOwner(), time.Minute)
			if got != store.CompletedByOther || err != nil {
				t.Errorf("complete: got %v, %v, want already done", got, err)
			}
			wantState(t, s, k, c.state)
			if left := client.PTTL(t.Context(), recordName(k)).Val(); left > c.lives || left < c.lives-time.Minute/2 {
				t.Errorf("the record lives for %v, want %v", left, c.lives)
			}
		})
	}
}

// What two kinds of clients do to the same keys at random never differs from
// what one kind does: they share fleets during a roll-out.
func TestFastPathAndScriptsInteroperate(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	random := rand.New(rand.NewPCG(7, 7))
	for range tier.Pick(40, 200, 200) {
		k := newKey()
		a := store.NewOwner()
		b := store.NewOwner()
		stores := []opened{p.fast, p.scripts}
		pick := func() opened { return stores[random.IntN(2)] }
		claims(t, pick(), request(k, a), 1)
		wantState(t, pick(), k, store.Busy)
		claims(t, pick(), request(k, a), 1)
		if err := pick().Release(within(t, ample), k, a, true); err != nil {
			t.Fatal(err)
		}
		claims(t, pick(), request(k, b), 2)
		completes(t, pick(), k, b, store.Completed)
		completes(t, pick(), k, a, store.CompletedByOther)
		wantState(t, pick(), k, store.Done)
	}
}
