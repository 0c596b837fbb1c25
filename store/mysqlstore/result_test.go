package mysqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/single"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

func TestNewKeysAreNotReadBack(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		db.SetMaxOpenConns(1)
		s := migrated(t, db, mysqlstore.Options{})
		selects := func() (n int) {
			if err := db.QueryRow("SHOW SESSION STATUS LIKE 'Com_select'").Scan(new(string), &n); err != nil {
				t.Fatal(err)
			}
			return n
		}
		claimsAll(t, s, requests(newKeys(1))) // The first claim saves the names of its scope.
		before := selects()
		cs := requests(newKeys(2))
		s.Claim(within(t, ample), cs)
		s.Settle(within(t, ample), completesOf(cs))
		if got := selects() - before; got != 0 {
			t.Errorf("new keys: got %d SELECTs, want none", got)
		}
		s.Claim(within(t, ample), cs)
		if got := selects() - before; got != 1 || cs[0].Result.State != store.Done {
			t.Errorf("duplicates: got %d SELECTs and %+v, want 1 and done", got, cs[0])
		}
	})
}

// The answers come as the last insert id and the affected rows. Counters, triggers and
// clientFoundRows change those; tools for online schema changes add triggers for a while.
func TestAnswersAreRightWhateverElseTheTableHas(t *testing.T) {
	t.Parallel()
	extras := map[string]string{
		"nothing":                 "DO 0",
		"a counter":               "ALTER TABLE {t} ADD n INT AUTO_INCREMENT, ADD KEY (n)",
		"a counter that is far":   "ALTER TABLE {t} ADD n BIGINT AUTO_INCREMENT, ADD KEY (n), AUTO_INCREMENT = 60000000000000",
		"a trigger before insert": "CREATE TRIGGER {t} BEFORE INSERT ON {t} FOR EACH ROW INSERT INTO {log} VALUES ()",
		"a trigger after insert":  "CREATE TRIGGER {t} AFTER INSERT ON {t} FOR EACH ROW INSERT INTO {log} VALUES ()",
		"a trigger before update": "CREATE TRIGGER {t} BEFORE UPDATE ON {t} FOR EACH ROW INSERT INTO {log} VALUES ()",
		"a trigger after update":  "CREATE TRIGGER {t} AFTER UPDATE ON {t} FOR EACH ROW INSERT INTO {log} VALUES ()",
	}
	onServers(t, func(t *testing.T, address string) {
		for extra, statement := range extras {
			for _, params := range []string{"clientFoundRows=false", "clientFoundRows=true"} {
				t.Run(extra+", "+params, func(t *testing.T) {
					db := pool(t, address, params)
					name, log := table(t, db), table(t, db)
					s := migrated(t, db, mysqlstore.Options{Table: name})
					executes(t, db, "CREATE TABLE %s (n INT AUTO_INCREMENT PRIMARY KEY) ENGINE=InnoDB", log)
					executes(t, db, "%s", strings.NewReplacer("{t}", name, "{log}", log).Replace(statement))
					owns(t, s)
					sharesSaves(t, s)
					transactsSteps(t, s)
					transactsOnce(t, s)
					for i, a := range pasts {
						meets(t, s, a)
						for _, b := range pasts[i:] {
							meets(t, s, a, b)
						}
					}
				})
			}
		}
	})
}

// owns takes the steps that only the owner of a claim or of a pulse can take.
func owns(t *testing.T, s *mysqlstore.Store) {
	ctx, one, cs := within(t, ample), single.Of(s), requests(newKeys(2))
	cs[1].Owner = cs[0].Owner
	claimsAll(t, s, cs)
	try := func(token store.Owner, want error) {
		k := cs[0].Key
		fence, err := s.FencingToken(ctx, k, token)
		for step, err := range map[string]error{
			"fence": err, "renew": one.Renew(ctx, k, token), "release": one.Release(ctx, k, token, true),
			"park": one.DeadLetter(ctx, cs[1].Key, token, time.Hour),
		} {
			if !errors.Is(err, want) || (fence > 0) != (want == nil) {
				t.Errorf("%s: got %v after the fence %d, want %v", step, err, fence, want)
			}
		}
	}
	try(store.NewOwner(), store.ErrNotOwner)
	try(cs[0].Owner, nil)
	for n := range int64(3) {
		beats, err := s.Heartbeat(ctx, store.Heartbeat{Application: "app", Node: cs[0].Owner, Number: n + 1})
		if err != nil || beats[0].Before != n {
			t.Errorf("pulse: got %+v, %v, want %d before", beats, err, n)
		}
	}
}

// transactsOnce delivers a new and a released key twice each, in transactions.
func transactsOnce(t *testing.T, s *mysqlstore.Store) {
	released := request(newKey(), store.NewOwner())
	claims(t, s, released, 1)
	releases(t, s, released.Key, released.Owner)
	for _, k := range []store.Key{newKey(), released.Key} {
		for _, want := range []store.State{store.Claimed, store.Done} {
			r := store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour}
			v, err := s.Transact(within(t, ample), r, func(context.Context, *sql.Tx, int) error { return nil })
			if err != nil || v.State != want {
				t.Errorf("transact: got %+v, %v, want %v", v, err, want)
			}
		}
	}
}

// past is what another owner has done with a key, and the answers that follow from it.
type past struct {
	name       string
	claimed    bool
	end        store.End
	state      store.State
	attempt    int
	completion store.CompleteResult
}

var pasts = []past{
	{"new", false, 0, store.Claimed, 1, store.Completed},
	{"busy", true, 0, store.Busy, 0, store.Late},
	{"released", true, store.Release, store.Claimed, 2, store.Completed},
	{"done", true, store.Complete, store.Done, 0, store.CompletedByOther},
}

// meets claims a key for each past in one call, and completes them in another.
func meets(t *testing.T, s store.Store, pasts ...past) {
	t.Helper()
	ctx, cs := within(t, ample), make([]store.Claim, len(pasts))
	for i, p := range pasts {
		k, other := newKey(), store.NewOwner()
		if cs[i] = request(k, store.NewOwner()); p.claimed {
			s.Claim(ctx, []store.Claim{request(k, other)})
		}
		if p.end != 0 {
			s.Settle(ctx, []store.Settlement{{Key: k, Owner: other, End: p.end, Retention: time.Hour, Ran: true}})
		}
	}
	ends := completesOf(cs)
	s.Claim(ctx, cs)
	s.Settle(ctx, ends)
	for i, p := range pasts {
		if v := cs[i].Result; v.State != p.state || v.Attempt != p.attempt || ends[i].Result != p.completion {
			t.Errorf("a %s key, one of %d: got %v %d (%v) and %v (%v), want %v %d and %v", p.name, len(pasts),
				v.State, v.Attempt, cs[i].Err, ends[i].Result, ends[i].Err, p.state, p.attempt, p.completion)
		}
	}
}

func completesOf(cs []store.Claim) (ends []store.Settlement) {
	for _, c := range cs {
		ends = append(ends, store.Settlement{Key: c.Key, Owner: c.Owner, End: store.Complete, Retention: time.Hour})
	}
	return ends
}
