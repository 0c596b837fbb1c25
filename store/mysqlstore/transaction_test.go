package mysqlstore_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// written and unwritten are replies to the query for a transaction's record.
var (
	written   = resultSet{{1}}
	unwritten = resultSet{}
)

func succeed(*sql.Tx) error { return nil }

// call is a handler whose statement may commit, so that the store must check its savepoint and its record.
func call(tx *sql.Tx) error { return errorOf(tx.Exec("CALL p()")) }

func TestTransactionRestartsOnlyAfterDeadlockOrUnsafeSetting(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		replies []any
		begins  int
		want    failure
	}{
		"one deadlock":      {[]any{errDeadlock, 1}, 2, failure{}},
		"an unsafe setting": {[]any{errAutocommit, 1}, 2, failure{}},
		"endless deadlocks": {[]any{errDeadlock}, 9, notApplied(errDeadlock)},
		"a killed insert":   {[]any{errKilled}, 1, notApplied(errKilled)},
		"a missing table":   {[]any{errNoTable}, 1, notRetryable(errNoTable)},
	} {
		onFake(t, name, script{sqlInsert: c.replies, sqlWritten: {written}}, func(t *testing.T, f *fakeServer) {
			wantFailure(t, f.transact(t.Context(), succeed), c.want)
			f.wantSent("BEGIN", c.begins)
		})
	}
}

func TestAFailedCommitIsUnknownUnlessItIsFoundOrRejected(t *testing.T) {
	t.Parallel()
	lost := mysql.ErrInvalidConn
	errProxy := &mysql.MySQLError{Number: 2013}
	errLeftGroup := &mysql.MySQLError{Number: 3101}
	for name, c := range map[string]struct {
		commit any
		reads  []any
		want   failure
	}{
		"the record is there":     {lost, []any{written}, failure{}},
		"the record is missing":   {lost, []any{unwritten}, maybeApplied(lost)},
		"the second read works":   {lost, []any{errKilled, written}, failure{}},
		"no read works":           {lost, []any{errKilled}, maybeApplied(lost)},
		"the read gets no reply":  {lost, []any{silence{}}, maybeApplied(lost)},
		"the commit times out":    {silence{}, []any{written}, failure{}},
		"the commit is killed":    {errKilled, []any{unwritten}, maybeApplied(errKilled)},
		"a proxy loses the reply": {errProxy, []any{unwritten}, maybeApplied(errProxy)},
		"a member leaves":         {errLeftGroup, []any{unwritten}, maybeApplied(errLeftGroup)},
		"the commit conflicts":    {errDeadlock, []any{unwritten}, maybeApplied(errDeadlock)},
		"a backup blocks it":      {errLockWait, []any{unwritten}, notApplied(errLockWait)},
		"the server is read-only": {errReadOnly, []any{errReadOnly}, notApplied(errReadOnly)},
	} {
		replies := script{"COMMIT": {c.commit}, sqlWritten: c.reads}
		onFake(t, name+" for a handler", replies, func(t *testing.T, f *fakeServer) {
			wantFailure(t, f.transact(t.Context(), succeed), c.want)
			f.wantSent("COMMIT", 1)
		})
		onFake(t, name+" for a step", replies, func(t *testing.T, f *fakeServer) {
			wantFailure(t, f.s.TransactStep(t.Context(), newKey(), store.NewOwner(), savesTx(store.NewSteps(1, "a"))), c.want)
		})
	}
	onFake(t, "the step saves nothing", script{"COMMIT": {lost}}, func(t *testing.T, f *fakeServer) {
		wantFailure(t, f.s.TransactStep(t.Context(), newKey(), store.NewOwner(), savesTx("")), maybeApplied(lost))
		f.wantSent(sqlWritten, 0)
	})
}

// On Group Replication, a savepoint can restart a transaction that another node has rolled back.
func TestTransactionIsNotCommittedIfItsRecordIsGoneAfterASavepoint(t *testing.T) {
	t.Parallel()
	for _, statement := range []string{"SAVEPOINT mine", "DO 1", "CALL p()"} {
		onFake(t, statement, script{sqlWritten: {unwritten}}, func(t *testing.T, f *fakeServer) {
			err := f.transact(t.Context(), func(tx *sql.Tx) error { return errorOf(tx.Exec(statement)) })
			fails(t, "transact", err, store.NotApplied)
			f.wantSent("COMMIT", 0)
		})
	}
}

func TestATransactionThatMeetsAFailoverClosesAllConnections(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		replies       script
		handler, want error
	}{
		"in the handler":            {nil, errReadOnly, errReadOnly},
		"after the handler's error": {script{"RELEASE SAVEPOINT": {errReadOnly}, sqlWritten: {errReadOnly}}, errHandler, errHandler},
		"before the commit":         {script{"RELEASE SAVEPOINT": {errReadOnly}}, nil, errReadOnly},
		"in the commit":             {script{sqlWritten: {written}, "COMMIT": {mysql.ErrInvalidConn}}, nil, nil},
		"after the commit":          {script{sqlWritten: {written, errReadOnly, written}, "COMMIT": {errDeadlock}}, nil, nil},
	} {
		onFake(t, name, c.replies, func(t *testing.T, f *fakeServer) {
			err := f.transact(t.Context(), func(tx *sql.Tx) error { return cmp.Or(call(tx), c.handler) })
			if !errors.Is(err, c.want) || errors.Is(err, contract.ErrCommitted) {
				t.Errorf("got %v, want only %v", err, c.want)
			}
			f.wantSent("disconnect", 3)
		})
	}
	onFake(t, "when it saves steps", script{sqlSave: {errReadOnly}}, func(t *testing.T, f *fakeServer) {
		err := f.s.TransactStep(t.Context(), newKey(), store.NewOwner(), savesTx(store.NewSteps(1, "a")))
		wantFailure(t, err, notApplied(errReadOnly))
		f.wantSent("disconnect", 3)
	})
}

func TestTheCleanupAfterAFailedHandlerHasItsOwnTimeout(t *testing.T) {
	t.Parallel()
	onFake(t, "the context has ended", script{sqlWritten: {written}}, func(t *testing.T, f *fakeServer) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		err := f.transact(ctx, func(tx *sql.Tx) error {
			defer cancel()
			return cmp.Or(call(tx), errHandler)
		})
		wantMentions(t, err, errHandler.Error(), "marked the key as done")
	})
	onFake(t, "the server is silent", nil, func(t *testing.T, f *fakeServer) {
		var start time.Time
		ctx := contract.WithTxInfo(t.Context(), contract.TxInfo{Lease: time.Hour}) // Fake time stops while a keepalive waits for a mutex.
		err := f.transact(ctx, func(tx *sql.Tx) error {
			defer func() { start = time.Now() }()
			defer f.play(script{"": {silence{}}})
			return cmp.Or(call(tx), errHandler)
		})
		if took := time.Since(start); err != errHandler || took != 15*time.Second {
			t.Errorf("got %v after %v, want %v after 5s each for the check, the rollback and the read", err, took, errHandler)
		}
	})
}

func TestAStepWorksOnAMariaDBWithoutSnapshotIsolation(t *testing.T) {
	t.Parallel()
	onFake(t, "the variable is unknown", script{sqlSnapshot: {&mysql.MySQLError{Number: 1193}}}, func(t *testing.T, f *fakeServer) {
		wantFailure(t, operations(t.Context(), f.s, request(newKey(), store.NewOwner()))["transact step"](), failure{})
		f.wantSent("SET STATEMENT innodb_snapshot_isolation", 0)
		f.wantSent("COMMIT", 1)
	})
}

// With SERIALIZABLE, MariaDB takes the snapshot before our INSERT waits for a concurrent duplicate.
func TestATransactionBeginsAgainIfItsRecordHasChanged(t *testing.T) {
	t.Parallel()
	onFake(t, "error 1020", script{sqlInsert: {&mysql.MySQLError{Number: 1020}, 1}}, func(t *testing.T, f *fakeServer) {
		wantFailure(t, f.transact(t.Context(), func(*sql.Tx) error { return nil }), failure{})
		f.wantSent(sqlInsert, 2)
	})
}

func TestTheErrorOfATriggerShowsNoKey(t *testing.T) {
	t.Parallel()
	held := request(newKey(), store.NewOwner())
	leak := &mysql.MySQLError{Number: 1644, Message: "refused " + held.Key.ID}
	for _, name := range []string{"claim", "transact a busy key", "transact step"} {
		onFake(t, name, script{sqlInsert: {leak}, sqlSave: {leak}}, func(t *testing.T, f *fakeServer) {
			err := operations(t.Context(), f.s, held)[name]()
			if !errors.Is(err, leak) || strings.Contains(err.Error(), held.Key.ID) {
				t.Errorf("got %v, want error 1644 without the key", err)
			}
		})
	}
}

func TestATransactionWhoseContextEndsInTheHandlerIsNotApplied(t *testing.T) {
	t.Parallel()
	onFake(t, "a handler and a step", nil, func(t *testing.T, f *fakeServer) {
		slow := func(*sql.Tx) error {
			time.Sleep(2 * time.Second)
			return nil
		}
		step := func(_ context.Context, tx *sql.Tx) (store.Steps, error) { return "", slow(tx) }
		want := notApplied(context.DeadlineExceeded)
		wantFailure(t, f.transact(within(t, time.Second), slow), want)
		wantFailure(t, f.s.TransactStep(within(t, time.Second), newKey(), store.NewOwner(), step), want)
		f.wantSent("COMMIT", 0)
	})
}

func TestAStepThatFailsOrMisbehavesIsNotCommitted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		replies script
		do      func(*sql.Tx) error
		steps   store.Steps
		want    error
	}{
		"it fails": {do: func(*sql.Tx) error { return errHandler }, want: errHandler},
		"it calls and rolls back": {
			do: func(tx *sql.Tx) error { return errors.Join(call(tx), tx.Rollback()) }, want: store.ErrInvalid,
		},
		"its steps are invalid": {do: succeed, steps: "no version", want: store.ErrInvalid},
		"its savepoint is gone": {
			replies: script{"RELEASE SAVEPOINT": {&mysql.MySQLError{Number: 1305}}}, do: succeed, want: store.ErrInvalid,
		},
	} {
		onFake(t, name, c.replies, func(t *testing.T, f *fakeServer) {
			step := func(_ context.Context, tx *sql.Tx) (store.Steps, error) { return c.steps, c.do(tx) }
			err := f.s.TransactStep(t.Context(), newKey(), store.NewOwner(), step)
			if !errors.Is(err, c.want) || errors.As(err, new(*store.Error)) {
				t.Errorf("got %v, want %v, and no error of the store", err, c.want)
			}
			f.wantSent("COMMIT", 0)
			f.wantSent(sqlWritten, 0)
		})
	}
}

func TestAPanicReturnsTheConnectionOfItsTransaction(t *testing.T) {
	t.Parallel()
	onFake(t, "in a step", nil, func(t *testing.T, f *fakeServer) {
		defer func() {
			if got := recover(); got != errHandler || f.db.Stats().InUse != 0 {
				t.Errorf("got the panic %v and %+v, want %v and no connection in use", got, f.db.Stats(), errHandler)
			}
		}()
		step := func(context.Context, *sql.Tx) (store.Steps, error) { panic(errHandler) }
		t.Errorf("got %v, want a panic", f.s.TransactStep(t.Context(), newKey(), store.NewOwner(), step))
	})
}

func TestATransactionDoesNotClaimToHaveRestoredAnExpiry(t *testing.T) {
	t.Parallel()
	r := store.TxRequest{Key: newKey(), Owner: store.NewOwner(), Retention: time.Hour}
	replies := script{sqlInsert: {errDuplicate}, sqlRead: {doneRow(r.Key, store.NewOwner(), 1<<40)}}
	onFake(t, "of a done key", replies, func(t *testing.T, f *fakeServer) {
		if got, err := f.s.Transact(t.Context(), r, nil); err != nil || got != (store.ClaimResult{State: store.Done}) {
			t.Errorf("got %+v, %v, want only Done", got, err)
		}
	})
}

func TestAHandlerDoesNotRunIfItsTransactionIsUnsafe(t *testing.T) {
	t.Parallel()
	r := store.TxRequest{Key: newKey(), Owner: store.NewOwner(), Retention: time.Hour}
	corrupt := doneRow(r.Key, store.NewOwner(), 2000)
	corrupt[0][3] = "no status"
	onFake(t, "its record is corrupt", script{sqlInsert: {0}, sqlRead: {corrupt}}, func(t *testing.T, f *fakeServer) {
		got, err := f.s.Transact(t.Context(), r, nil)
		want, errClaim := contract.Single(f.s).Claim(t.Context(), request(r.Key, r.Owner))
		if got != want || (err == nil) != (errClaim == nil) {
			t.Errorf("got %+v, %v, want the result of a claim: %+v, %v", got, err, want, errClaim)
		}
	})
	onFake(t, "the session chains transactions", nil, func(t *testing.T, f *fakeServer) {
		wantFailure(t, f.claim(t.Context(), 1), failure{})
		f.play(script{"@@completion_type": {errAutocommit}})
		wantFailure(t, f.transact(t.Context(), succeed), notApplied(errAutocommit))
	})
}

func TestAStepGivesUpWaitingForAnotherTransaction(t *testing.T) {
	t.Parallel()
	onFake(t, "two connections are reserved", script{sqlWritten: {written}}, func(t *testing.T, f *fakeServer) {
		f.db.SetMaxOpenConns(3)
		step := func() error { return f.s.TransactStep(within(t, time.Second), newKey(), store.NewOwner(), savesTx("")) }
		err := f.transact(t.Context(), func(*sql.Tx) error { return step() })
		wantFailure(t, err, notApplied(context.DeadlineExceeded))
		wantFailure(t, step(), failure{})
	})
}

func TestAConnectorRejectsTheCommitOfAStep(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		s := over(t, poolOver(t, mysqlstore.Connector(connectorTo(t, address, ""))), "unused")
		step := func(_ context.Context, tx *sql.Tx) (store.Steps, error) {
			_ = tx.Commit() // The step hides the error.
			return "", nil
		}
		wantFailure(t, s.TransactStep(within(t, ample), newKey(), store.NewOwner(), step), notApplied(contract.ErrRolledBack))
	})
}
