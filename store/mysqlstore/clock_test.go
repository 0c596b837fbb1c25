package mysqlstore_test

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// stoppedClock is a store whose only connection has a clock that the test sets.
type stoppedClock struct {
	t    *testing.T
	db   *sql.DB
	s    *mysqlstore.Store
	java bool
}

var clockStart = time.Unix(1_800_000_000, 0)

type constructor func(*sql.DB, mysqlstore.Options) (*mysqlstore.Store, error)

// newStoppedClock returns a store with an empty table, and with the clock at clockStart.
func newStoppedClock(t *testing.T, address string, open constructor) stoppedClock {
	db := pool(t, address, "")
	db.SetMaxOpenConns(1)
	s, err := open(db, mysqlstore.Options{Table: table(t, db)})
	if err != nil {
		t.Fatal(err)
	}
	wantFailure(t, s.Migrate(within(t, ample)), failure{})
	s.SetTimeouts(ample, ample)
	c := stoppedClock{t, db, s, s.Traits().SharesWithJava}
	c.set(0)
	return c
}

// withStoppedClock runs test for both formats.
func withStoppedClock(t *testing.T, test func(*testing.T, stoppedClock)) {
	testserver.OnSQL(t, func(t *testing.T, address string) {
		for name, open := range map[string]constructor{"ours": mysqlstore.New, "Java": mysqlstore.NewJavaCompatible} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				test(t, newStoppedClock(t, address, open))
			})
		}
	})
}

// set moves the clock to d after clockStart. It adds half a millisecond, because the server rounds.
func (c stoppedClock) set(d time.Duration) {
	ms := clockStart.Add(d).UnixMilli()
	executes(c.t, c.db, "SET timestamp = %d.%03d5", ms/1000, ms%1000)
}

// claimAged returns a new claim with a lease of a minute and an attempt retention of an hour, and lets age pass.
func (c stoppedClock) claimAged(age time.Duration) store.Claim {
	c.set(0)
	held := request(newKey(), store.NewOwner())
	claims(c.t, c.s, held, 1)
	c.set(age)
	return held
}

func (c stoppedClock) wantRecord(want store.Record) {
	c.t.Helper()
	if got, err := c.s.Get(within(c.t, ample), want.Key); err != nil || got != want {
		c.t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func TestALeaseAndAClaimEndOnTheMillisecond(t *testing.T) {
	t.Parallel()
	const expiry = time.Minute + time.Hour
	withStoppedClock(t, func(t *testing.T, c stoppedClock) {
		ctx := within(t, ample)
		for _, want := range []struct {
			age           time.Duration
			forget, owned error
		}{
			{time.Minute - time.Millisecond, store.ErrInFlight, nil},
			{time.Minute, nil, nil},
			{expiry - time.Millisecond, nil, nil},
			{expiry, store.ErrNoRecord, store.ErrNotOwner},
		} {
			if err := c.s.Forget(ctx, c.claimAged(want.age).Key); err != want.forget {
				t.Errorf("forget after %v: got %v, want %v", want.age, err, want.forget)
			}
			held := c.claimAged(want.age)
			for _, name := range []string{"load steps", "transact step", "fencing token", "renew"} {
				if err := operations(ctx, c.s, held)[name](); err != want.owned {
					t.Errorf("%s after %v: got %v, want %v", name, want.age, err, want.owned)
				}
			}
			held = c.claimAged(want.age)
			got, err := contract.Single(c.s).Complete(ctx, held.Key, held.Owner, time.Hour)
			if err != nil || (got == store.Completed) != (want.owned == nil) {
				t.Errorf("complete after %v: got %v, %v, want Completed only for the owner", want.age, got, err)
			}
		}
	})
}

func TestADoneKeyAndMetadataExpireOnTheMillisecond(t *testing.T) {
	t.Parallel()
	withStoppedClock(t, func(t *testing.T, c stoppedClock) {
		ctx := within(t, ample)
		held := c.claimAged(0)
		completes(t, c.s, held.Key, held.Owner, time.Hour, store.Completed)
		wantFailure(t, operations(ctx, c.s, held)["put metadata"](), failure{})
		queries := []store.DoneQuery{{Key: held.Key}}
		type seen struct {
			left                    time.Duration
			listed, metadata, swept int
		}
		for _, want := range []seen{{left: time.Millisecond, listed: 1, metadata: 1}, {swept: 2}} {
			c.set(time.Hour - want.left)
			queries[0].Fingerprint = 7 // left from an earlier use
			c.s.LookUp(ctx, queries)
			keys, _ := listed(t, c.s, store.Query{Limit: 1})
			items, err := c.s.GetMetadata(ctx, []string{"group"})
			got := seen{queries[0].ExpiresIn, len(keys), len(items), sweepAll(t, c.s, 1)}
			if err != nil || got != want || queries[0].Fingerprint != 0 {
				t.Errorf("got %+v, %v, fingerprint %v, want %+v", got, err, queries[0].Fingerprint, want)
			}
		}
	})
}

func TestGetAndScanShowEveryStageOfARecord(t *testing.T) {
	t.Parallel()
	withStoppedClock(t, func(t *testing.T, c stoppedClock) {
		ctx := within(t, ample)
		held := c.claimAged(time.Second)
		do := func(name string) { wantFailure(t, operations(ctx, c.s, held)[name](), failure{}) }
		shows := func(want store.Record, javaExpiry time.Duration) {
			t.Helper()
			c.wantRecord(want)
			want.Steps = ""
			page, err := c.s.Scan(ctx, store.Query{Application: "app", Status: want.Status, Limit: 10})
			if err != nil || !slices.Equal(page.Records, []store.Record{want}) {
				t.Errorf("scan: got %+v, %v, want %+v", page, err, want)
			}
			stored := number(t, c.db, "SELECT expire_time FROM %s WHERE %s", c.s.Table(), c.s.Where(held.Key))
			if got := time.UnixMilli(stored).Sub(clockStart); c.java && got != javaExpiry {
				t.Errorf("%v: Java consumers see it expire after %v, want %v", want.Status, got, javaExpiry)
			}
		}
		const skew = 10 * time.Second
		do("save steps twice")
		do("fencing token")
		do("renew")
		want := store.Record{
			Key: held.Key, Status: store.StatusRunning, Owner: held.Owner, Attempt: 1, Steps: store.NewSteps(1, "sold"),
			Lease: time.Minute, AttemptRetention: time.Hour, LeaseLeft: time.Minute, ExpiresIn: time.Hour + time.Minute,
			FencingToken: clockStart.Add(time.Second).UnixMilli(),
		}
		const leaseEnd = time.Second + time.Minute
		shows(want, leaseEnd+skew)

		c.set(leaseEnd)
		want.Status = store.StatusRetrying
		want.LeaseLeft = 0
		want.ExpiresIn = time.Hour
		shows(want, leaseEnd+skew)

		do("release")
		want.Runs = 1
		shows(want, leaseEnd-skew-time.Millisecond)

		held.Owner = store.NewOwner()
		do("claim")
		c.s.Settle(ctx, []store.Settlement{{Key: held.Key, Owner: held.Owner, End: store.DeadLetter, Retention: time.Hour}})
		c.set(leaseEnd + time.Minute)
		shows(store.Record{
			Key: held.Key, Status: store.StatusDead, Owner: held.Owner, Attempt: 2, Runs: 1, Steps: want.Steps,
			Retention: time.Hour, ExpiresIn: time.Hour - time.Minute, FencingToken: want.FencingToken,
		}, leaseEnd+time.Hour)
	})
}

func TestEachCompleteOfABatchKeepsItsOwnValues(t *testing.T) {
	t.Parallel()
	withStoppedClock(t, func(t *testing.T, c stoppedClock) {
		owner := store.NewOwner()
		var ends []store.Settlement
		for i, k := range newKeys(4) {
			k.Tag = fmt.Sprint(i / 2)
			claims(t, c.s, request(k, owner), 1)
			ends = append(ends, store.Settlement{
				Key: k, Owner: owner, End: store.Complete,
				Retention: time.Hour << i, Fingerprint: store.Fingerprint(i),
			})
		}
		bystander := ends[3].Key
		bystander.Tag = ends[0].Key.Tag
		claims(t, c.s, request(bystander, owner), 1)
		for _, end := range settleMany(within(t, ample), c.s, ends) {
			if c.java {
				end.Fingerprint = 0
			}
			c.wantRecord(store.Record{
				Key: end.Key, Status: store.StatusDone, Owner: owner, Attempt: 1,
				Retention: end.Retention, ExpiresIn: end.Retention, Fingerprint: end.Fingerprint,
			})
		}
		wantState(t, c.s, bystander, store.Busy)
	})
}

func TestAScanFindsAnApplicationWithAHashedName(t *testing.T) {
	t.Parallel()
	withStoppedClock(t, func(t *testing.T, c stoppedClock) {
		c.claimAged(0)
		k := newKey()
		k.Application = strings.Repeat("a", 766)
		wantState(t, c.s, k, store.Claimed)
		got, err := c.s.Get(within(t, ample), k)
		if err != nil || !got.Hashed || len(got.Key.Application) != len("~")+64 {
			t.Errorf("get: got %+v, %v, want a hashed application", got, err)
		}
		page, err := c.s.Scan(within(t, ample), store.Query{Application: k.Application, Limit: 10})
		if err != nil || !slices.Equal(page.Records, []store.Record{got}) {
			t.Errorf("scan: got %+v, %v, want %+v", page, err, got)
		}
	})
}

func TestTheDurationsOfAJavaConsumersRowComeFromItsExpiry(t *testing.T) {
	t.Parallel()
	const lease = time.Hour + 10*time.Second // with the default Skew
	const longest = time.Millisecond << 43
	inAnHour := clockStart.Add(time.Hour).UnixMilli()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		c := newStoppedClock(t, address, mysqlstore.NewJavaCompatible)
		for _, row := range []struct {
			status string
			expiry int64
			want   store.Record
		}{
			{"CONSUMED", inAnHour, store.Record{
				Status: store.StatusDone, Attempt: 1, Retention: time.Hour, ExpiresIn: time.Hour,
			}},
			{"CONSUMED", 1<<63 - 1, store.Record{Status: store.StatusDone, Attempt: 1, Retention: longest, ExpiresIn: longest}},
			{"consumed", inAnHour, store.Record{Status: store.StatusCorrupt}},
			{"CONSUMING", inAnHour, store.Record{
				Status: store.StatusRunning, Attempt: 1, Lease: lease, LeaseLeft: lease, ExpiresIn: lease, Steps: "old",
			}},
			{"CONSUMING", 1<<63 - 1, store.Record{
				Status: store.StatusRunning, Attempt: 1, Lease: longest, LeaseLeft: longest, ExpiresIn: longest, Steps: "old",
			}},
		} {
			k := newKey()
			must(t, c.db, "INSERT INTO "+c.s.Table()+" (application_name, topic, tag, msg_uniq_key, status, expire_time, data)"+
				" VALUES (?, ?, ?, ?, ?, ?, 'old')", k.Application, k.Topic, k.Tag, k.ID, row.status, row.expiry)
			row.want.Key = k
			c.wantRecord(row.want)
		}
	})
}

func TestSweepCountsAllRowsAndRemovesExpiredOfEveryTag(t *testing.T) {
	t.Parallel()
	withStoppedClock(t, func(t *testing.T, c stoppedClock) {
		keys := newKeys(4)
		keys[0].Tag = "other"
		wantFailure(t, finish(within(t, ample), c.s, keys, time.Second), failure{})
		c.claimAged(time.Second)
		want := store.SweepResult{Examined: int(number(t, c.db, "SELECT COUNT(*) FROM %s", c.s.Table())), Removed: 4}
		if got, err := c.s.Sweep(within(t, ample), "", 100); err != nil || got != want {
			t.Errorf("got %+v, %v, want %+v", got, err, want)
		}
	})
}
