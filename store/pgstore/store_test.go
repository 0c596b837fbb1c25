package pgstore_test

import (
	"database/sql"
	"fmt"
	"log"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore"
)

func ExampleStore_Schema() {
	db := new(sql.DB) // stands for your pool, from sql.Open("pgx", dsn)
	records, err := pgstore.New(db, pgstore.Options{Table: "shop.dedup_record"})
	if err != nil {
		log.Fatal(err)
	}
	firstLine, _, _ := strings.Cut(records.Schema(), "\n")
	fmt.Println(firstLine)
	// Output: CREATE TABLE IF NOT EXISTS "shop"."dedup_record" (
}

func TestNewReportsAllMistakes(t *testing.T) {
	t.Parallel()
	for _, table := range []string{".a", "a.", "a.b.c", "a\"b", "a'b", "a b", "a\n", strings.Repeat("a", 53)} {
		_, err := pgstore.New(nil, pgstore.Options{Table: table})
		if got := fmt.Sprint(err); !strings.Contains(got, "Options.Table") || !strings.Contains(got, "db is nil") {
			t.Errorf("table %q: got %v, want errors about Options.Table and db", table, err)
		}
	}
}
