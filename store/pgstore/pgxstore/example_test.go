package pgxstore_test

import (
	"context"
	"database/sql"
	"log"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore/pgxstore"
)

func Example() {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, "postgres://localhost/shop?pool_max_conns=32&connect_timeout=2")
	check(err)
	records, err := pgxstore.New(pool, pgstore.Options{})
	check(err)
	check(records.Migrate(ctx))

	guard, err := dedup.New(records, dedup.Options{})
	check(err)
	no := "A1001"
	k := store.Key{Application: "billing", Topic: "orders", ID: no}
	_, err = guard.DoTx(ctx, k, dedup.Policy{}, func(ctx context.Context, tx *sql.Tx) error {
		_, err := pgxstore.Tx(tx).Exec(ctx, "INSERT INTO orders (no) VALUES ($1)", no)
		return err
	})
	check(err)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
