package mysqlstore_test

import (
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

func TestOpenCreatesTheTableAndCloseClosesOnlyItsOwnPool(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		name := table(t, db)
		dsn := "root@tcp(" + address + ")/dedup?charset=utf8mb4&parseTime=True&loc=Local&readTimeout=1m"
		own, err := mysqlstore.Open(t.Context(), dsn, mysqlstore.Options{Table: name})
		if err != nil {
			t.Fatal(err)
		}
		for s, wantOpen := range map[*mysqlstore.Store]bool{own: false, over(t, db, name): true} {
			if err := s.Check(t.Context()); err != nil {
				t.Error(err)
			}
			if err := s.Close(); err != nil {
				t.Error(err)
			}
			if err := s.Check(t.Context()); (err == nil) != wantOpen {
				t.Errorf("got %v after Close, want an open pool: %t", err, wantOpen)
			}
		}
	})
}

func TestOpenDoesNotQuoteAMalformedDSN(t *testing.T) {
	t.Parallel()
	for dsn, want := range map[string]string{
		"":                                      "malformed",
		"root:secret/orders":                    "malformed",
		"root@tcp(db)/orders?parseTime=secret":  "malformed",
		"root@tcp(db)/orders?loc=Asia%2Fsecret": "time zone is unknown; check its name, and install tzdata",
	} {
		_, err := mysqlstore.Open(t.Context(), dsn, mysqlstore.Options{})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, want an error with %q and without the secret", dsn, err, want)
		}
	}
}
