package mysqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// The Go rules in package rule and the SQL statements run the same steps, and must produce the same results and rows.
func TestStatementsMatchTheGoRules(t *testing.T) {
	t.Parallel()
	const steps = 40
	sequences := tier.Pick(5, 10, 20)
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := migrated(t, db, mysqlstore.Options{})
		for _, together := range []bool{false, true} {
			var all sync.WaitGroup
			for seed := range uint64(sequences) {
				all.Go(func() {
					a := newAgreement(s, db, seed, together)
					for range steps {
						if err := a.step(within(t, ample)); err != nil {
							t.Errorf("together %v, seed %d: %v, after\n\t%s", together, seed, err, strings.Join(a.story, "\n\t"))
							return
						}
					}
				})
			}
			all.Wait()
		}
	})
}

// agreement is one key in a table, and the row that it should have. With
// together set, steps travel with those of other keys.
type agreement struct {
	s        *mysqlstore.Store
	db       *sql.DB
	key      store.Key
	row      rule.Record
	tokens   []store.Owner
	random   *rand.Rand
	together bool
	story    []string
}

func newAgreement(s *mysqlstore.Store, db *sql.DB, seed uint64, together bool) *agreement {
	a := &agreement{s: s, db: db, key: newKey(), random: rand.New(rand.NewPCG(seed, 1)), together: together}
	for range 4 {
		a.tokens = append(a.tokens, store.NewOwner().For(a.random.Uint64N(3)))
	}
	return a
}

// duration is so long that nothing ends by itself.
func (a *agreement) duration() time.Duration {
	return time.Hour + time.Duration(a.random.IntN(10_000_000))*time.Millisecond
}

// span is when a step was taken, by the clock of the server.
type span struct{ from, to int64 }

// stepResult is the result of a step: its text, and its value in milliseconds.
type stepResult struct {
	text   string
	number int64
}

// decision takes the step in Go.
type decision func(r *rule.Record, now int64) stepResult

// step takes one in the table and in Go.
func (a *agreement) step(ctx context.Context) error {
	if a.random.IntN(4) == 0 {
		return a.shift(ctx)
	}
	var during span
	var err error
	if during.from, err = a.now(ctx); err != nil {
		return err
	}
	what, got, decide := a.draw(ctx)
	if during.to, err = a.now(ctx); err != nil {
		return err
	}
	a.story = append(a.story, fmt.Sprintf("%s: %v", what, got))
	want := decide(&a.row, during.to)
	if off := want.number - got.number; got.text != want.text || off > during.to-during.from || -off > during.to-during.from {
		return fmt.Errorf("%s: got %v, want %v", what, got, want)
	}
	if got.text == "drawn" {
		a.row.FencingToken = got.number
	}
	return a.compare(ctx, during)
}

func (a *agreement) now(ctx context.Context) (ms int64, err error) {
	err = a.db.QueryRowContext(ctx, "SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) DIV 1000").Scan(&ms)
	return ms, err
}

// draw takes a random step in the table, and returns the rule for it.
func (a *agreement) draw(ctx context.Context) (what string, got stepResult, decide decision) {
	i := a.random.IntN(len(a.tokens))
	keep := a.duration()
	ran := a.random.IntN(2) == 0
	token := a.tokens[i]
	switch n := a.random.IntN(13); n {
	case 0, 1, 2, 3:
		claim := store.Claim{Key: a.key, Owner: token, Lease: a.duration(), AttemptRetention: a.duration()}
		return fmt.Sprintf("claim %d", i), judged(a.claim(ctx, claim)),
			func(r *rule.Record, now int64) stepResult { r.Claim(&claim, now); return judged(claim) }
	case 4, 5, 6, 8:
		end := map[int]store.End{4: store.Complete, 5: store.Complete, 6: store.Release, 8: store.DeadLetter}[n]
		settlement := store.Settlement{Key: a.key, Owner: token, End: end, Retention: keep, Ran: ran}
		settlement.Fingerprint = store.Fingerprint(a.random.Uint64() * a.random.Uint64N(2))
		return fmt.Sprintf("%v %d, ran %v", end, i, ran), settled(a.settle(ctx, settlement)),
			func(r *rule.Record, now int64) stepResult { r.Settle(&settlement, now); return settled(settlement) }
	case 10, 11, 12:
		steps := store.NewSteps(1+a.random.IntN(12), fmt.Sprint("\xff", keep))
		return fmt.Sprintf("save %d %q", i, steps), stepResult{text: fmt.Sprint(a.s.SaveSteps(ctx, a.key, token, steps))},
			func(r *rule.Record, now int64) stepResult {
				_, err := r.SaveSteps(token, steps, now)
				return stepResult{text: fmt.Sprint(err)}
			}
	case 7:
		return fmt.Sprintf("renew %d", i), stepResult{text: fmt.Sprint(a.renew(ctx, token))},
			func(r *rule.Record, now int64) stepResult {
				_, err := r.Renew(token, now)
				return stepResult{text: fmt.Sprint(err)}
			}
	}
	n, err := contract.Single(a.s).FencingToken(ctx, a.key, token)
	return fmt.Sprintf("fence %d", i), drawn(n, err),
		func(r *rule.Record, now int64) stepResult { return drawn(r.NextFencingToken(token, now)) }
}

// judged is a verdict, with what is left of another's lease.
func judged(c store.Claim) stepResult {
	v := c.Result
	text := fmt.Sprintf("%v %d after %d, rearmed %v, %x, %v",
		v.State, v.Attempt, v.Runs, v.ExpiryRestored, v.Fingerprint, c.Err)
	return stepResult{text, v.LeaseLeft.Milliseconds()}
}

func settled(t store.Settlement) stepResult { return stepResult{text: fmt.Sprint(t.Result, t.Err)} }

func drawn(n int64, err error) stepResult {
	if err != nil {
		return stepResult{text: err.Error()}
	}
	return stepResult{"drawn", n}
}

func (a *agreement) claim(ctx context.Context, c store.Claim) store.Claim {
	claims := []store.Claim{c}
	if a.together {
		claims = append(claims, requests(newKeys(2))...)
	}
	a.s.Claim(ctx, claims)
	return claims[0]
}

func (a *agreement) settle(ctx context.Context, t store.Settlement) store.Settlement {
	all := []store.Settlement{t}
	if a.together {
		all = append(all, settlements(requests(newKeys(4)))...)
	}
	a.s.Settle(ctx, all)
	return all[0]
}

func (a *agreement) renew(ctx context.Context, token store.Owner) error {
	renewals := []store.Renewal{{Key: a.key, Owner: token}}
	if a.together {
		renewals = append(renewals, store.Renewal{Key: newKey(), Owner: token})
	}
	a.s.Renew(ctx, renewals)
	return renewals[0].Err
}

// shift changes the row from behind: its lease has ended, or all of it has, its
// expiry is lost, or it is nothing that anybody understands.
func (a *agreement) shift(ctx context.Context) error {
	now, err := a.now(ctx)
	if err != nil {
		return err
	}
	switch n := a.random.IntN(8); {
	case n < 4 && a.row.Status == rule.Consuming:
		a.row.Expires = now + a.row.AttemptRetention - 1
	case n < 6:
		a.row.Expires = 1
	case n < 7 && (a.row.Status == rule.Consuming || a.row.Status == rule.Consumed):
		a.row.Expires = 1<<63 - 1
	case n < 8 && !a.row.Absent(now):
		a.row.Status = "METADATA" // no status of a record
	}
	if a.row.Status == "" { // there is none yet
		a.row.Expires = 0
		return nil
	}
	a.story = append(a.story, fmt.Sprintf("shift to %s, %d", a.row.Status, a.row.Expires-now))
	_, err = a.db.ExecContext(ctx, fmt.Sprintf("UPDATE %s SET status = '%s', expire_time = %d WHERE %s",
		a.s.Table(), a.row.Status, a.row.Expires, a.s.Where(a.key)))
	return err
}

// compare wants the table to hold the row, but for the time that a step took.
func (a *agreement) compare(ctx context.Context, during span) error {
	var got rule.Record
	var owner []byte
	err := a.db.QueryRowContext(ctx, fmt.Sprintf(
		"SELECT status, owner, IFNULL(attempts, 1), IFNULL(runs, 0), IFNULL(lease_ms, 0), retention_ms, retention_ms,"+
			" IFNULL(fencing_token, 0), expire_time, IFNULL(data, ''), CAST(IFNULL(fingerprint, 0) AS UNSIGNED)"+
			" FROM %s WHERE %s", a.s.Table(), a.s.Where(a.key))).
		Scan(&got.Status, &owner, &got.Attempts, &got.Runs, &got.Lease,
			&got.AttemptRetention, &got.Retention, &got.FencingToken, &got.Expires, &got.Steps, &got.Fingerprint)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	copy(got.Owner[:], owner)
	want := a.row
	for _, r := range []*rule.Record{&got, &want} { // what depends on nothing in a state may be anything
		switch r.Status {
		case rule.Consuming:
			r.Retention = 0
		case rule.Released:
			r.Retention = 0
			r.Lease = 0
		case rule.Consumed, rule.Dead:
			r.Lease = 0
			r.AttemptRetention = 0
			r.Runs = 0
		default:
			r.Lease = 0
			r.AttemptRetention = 0
			r.Retention = 0
			r.Runs = 0
		}
	}
	if off := want.Expires - got.Expires; off >= 0 && off <= during.to-during.from {
		want.Expires = got.Expires
		a.row.Expires = got.Expires
	}
	if got != want {
		return fmt.Errorf("row: got %+v, want %+v", got, want)
	}
	return nil
}
