package config_test

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func atFile(t *testing.T) config.Config {
	t.Helper()
	c := configured()
	c.Store.Type = "sqlite"
	c.Store.SQLite.File = filepath.Join(t.TempDir(), "records.db")
	return c
}

func TestRecordsInAFileSurviveTheStore(t *testing.T) {
	t.Parallel()
	c := atFile(t)
	works(t, c)
	s, closeStore, err := open.Store(t.Context(), c)
	must(t, err)
	k := store.Key{Application: "app", Topic: "orders", ID: "A1"}
	owner := store.NewOwner()
	_, err = contract.Single(s).Complete(t.Context(), k, owner, time.Hour)
	must(t, err)
	must(t, closeStore())
	s, closeStore, err = open.Store(t.Context(), c)
	must(t, err)
	v, err := contract.Single(s).Claim(t.Context(), store.Claim{Key: k, Owner: store.NewOwner(), Lease: time.Minute, AttemptRetention: time.Hour})
	if err != nil || v.State != store.Done {
		t.Errorf("got %v, %v, want done", v.State, err)
	}
	must(t, closeStore())
}

func TestFilesThatDoNotFit(t *testing.T) {
	t.Parallel()
	nowhere := atFile(t)
	nowhere.Store.SQLite.File = filepath.Join(t.TempDir(), "nowhere", "records.db")
	fails(t, nowhere, "store.sqlite: ")

	text := atFile(t)
	must(t, os.WriteFile(text.Store.SQLite.File, []byte("this is no database, but a text of some length"), 0o600))
	fails(t, text, "store.sqlite: ")

	other := atFile(t)
	db, err := sql.Open("sqlite", other.Store.SQLite.File)
	must(t, err)
	_, err = db.Exec("CREATE TABLE dedup_record (id INTEGER)")
	must(t, err)
	must(t, db.Close())
	fails(t, other, "store.sqlite: .*table")
	other.Store.SQLite.Table = "another"
	works(t, other)
}
