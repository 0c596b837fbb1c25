package listener

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// runAnyListener calls loop with a running listener on SQLite, and returns the number of its dead letters.
func runAnyListener(t *testing.T, loop func(context.Context, *anylistener.Listener) error) (deadLetters int) {
	t.Helper()
	_, records := openFileShop(t)
	defer records.Close()
	saveDeadLetter := func(context.Context, anylistener.Message, error) error {
		deadLetters++
		return nil
	}
	l, err := anylistener.New("billing", records, saveDeadLetter, anylistener.Options{
		Key:     key.Keys(),
		Retries: []time.Duration{0},
		Guard:   longTimeouts(),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Run(t.Context(), func(ctx context.Context) error { return loop(ctx, l) }); err != nil {
		t.Fatal(err)
	}
	return deadLetters
}

func TestHandleTxCommitsOneRowForEachOrder(t *testing.T) {
	var seen []int
	insert := func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES (1)"); err != nil {
			return err
		}
		rows := 0
		err := tx.QueryRowContext(ctx, "SELECT COUNT(*) FROM orders").Scan(&rows)
		seen = append(seen, rows)
		if len(seen) == 1 {
			return errors.New("try again")
		}
		return err
	}
	a := anylistener.Message{Topic: "orders", Key: "A"}
	b := anylistener.Message{Topic: "orders", Key: "B"}
	runAnyListener(t, func(ctx context.Context, l *anylistener.Listener) error {
		return errors.Join(l.HandleTx(ctx, a, insert), l.HandleTx(ctx, a, insert), l.HandleTx(ctx, b, insert))
	})
	if want := []int{1, 1, 2}; !slices.Equal(seen, want) {
		t.Errorf("the runs saw %v rows, want %v: a rollback, A and B", seen, want)
	}
}

func TestADeadLetterOfATransactionDoesNotRunAgain(t *testing.T) {
	runs := 0
	reject := func(context.Context, *sql.Tx) error {
		runs++
		return dedup.Permanent(errors.New("no such customer"))
	}
	m := anylistener.Message{Topic: "orders", Key: "A", ID: "0@7"}
	duplicate := anylistener.Message{Topic: "orders", Key: "A", ID: "0@9"}
	deadLetters := runAnyListener(t, func(ctx context.Context, l *anylistener.Listener) error {
		return errors.Join(l.HandleTx(ctx, m, reject), l.HandleTx(ctx, duplicate, reject),
			l.HandleTx(ctx, m, reject), l.HandleTx(ctx, duplicate, reject))
	})
	if runs != 2 || deadLetters != 4 {
		t.Errorf("got %d runs and %d dead letters, want 2 and 4", runs, deadLetters)
	}
}

func TestAnOperatorMovesTheMessageOfATransaction(t *testing.T) {
	t.Parallel()
	t.Run("it hangs in MariaDB with two connections", func(t *testing.T) {
		tier.Require(t, tier.Full)
		t.Parallel()
		s, records := openShop(t)
		s.db.SetMaxOpenConns(2)
		moveTransaction(t, s, records, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
	})
	t.Run("it fails in SQLite with two connections", func(t *testing.T) {
		t.Parallel()
		s, records := openFileShop(t)
		defer records.Close()
		s.db.SetMaxOpenConns(2)
		moveTransaction(t, s, records, func(context.Context) error { return errors.New("no such customer") })
	})
}

// moveTransaction moves a message whose handler inserts a row and then calls block. Neither that run nor a rewind may
// leave the row.
func moveTransaction(t *testing.T, s *shop, records store.Store, block func(context.Context) error) {
	saveDeadLetter := func(context.Context, anylistener.Message, error) error { return nil }
	l, err := anylistener.New("billing", records, saveDeadLetter, anylistener.Options{
		Key: key.Keys(), Retries: []time.Duration{10 * time.Minute}, Guard: noLog,
	})
	a, adminErr := admin.New(records, admin.Options{ChangeLog: noLog.Logger})
	if err != nil || adminErr != nil {
		t.Fatal(err, adminErr)
	}
	insert := func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO "+s.orders+" VALUES ('A')")
		return err
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*wait.Limit)
	defer cancel()
	var status admin.Status
	err = l.Run(ctx, func(ctx context.Context) (err error) {
		m := anylistener.Message{Topic: "orders", Key: "A", ID: "0@7"}
		ended := make(chan error, 1)
		go func() {
			ended <- l.HandleTx(ctx, m, func(ctx context.Context, tx *sql.Tx) error {
				return errors.Join(insert(ctx, tx), block(ctx))
			})
		}()
		for sleep.For(ctx, 100*time.Millisecond) {
			if b, _ := a.Blocked(ctx, "", 0); len(b.Queues) > 0 {
				status, err = a.Unblock(ctx, admin.Change{Who: "me", Reason: "it blocks", Wait: wait.Limit}, b.Queues[0])
				break
			}
		}
		return errors.Join(err, <-ended, l.HandleTx(ctx, m, insert))
	})
	if rows := s.number("SELECT COUNT(*) FROM " + s.orders); err != nil || status != admin.Dead || rows != 0 {
		t.Errorf("got %q, %v and %d rows, want a dead letter and no row", status, err, rows)
	}
}
