package storeadmin

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/toolconfig"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
)

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// loadAndRotate loads a store section as dedupctl does, and then changes the text of its file "secret".
func loadAndRotate(t *testing.T, section, before, after string) config.Store {
	t.Helper()
	dir := t.TempDir()
	flags := toolconfig.Flags{File: filepath.Join(dir, "c.yaml")}
	write(t, flags.File, "store: "+section)
	write(t, filepath.Join(dir, "secret"), before)
	c, _, err := flags.Load()
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "secret"), after)
	return c.Store
}

func TestEachShardConnectsWithItsRotatedPassword(t *testing.T) {
	server := testserver.MariaDB(t)
	server.Exec("CREATE USER a@'127.0.0.1' IDENTIFIED BY 'new', b@'127.0.0.1' IDENTIFIED BY 'newer'; " +
		"GRANT ALL ON dedup.* TO a@'127.0.0.1', b@'127.0.0.1'")
	at := "@tcp(" + server.Addr() + ")/dedup"
	for name, test := range map[string]struct{ keys, before, after string }{
		"the shards are in dsn_file": {"dsn_file: secret", "a:old" + at + "\nb:old" + at, "b:newer" + at + "\na:new" + at},
		"password_file adds to DSNs": {fmt.Sprintf("dsn: 'a%s b:newer%[1]s', password_file: secret", at), "old", "new"},
	} {
		t.Run(name, func(t *testing.T) {
			c := loadAndRotate(t, "{type: mysql, mysql: {"+test.keys+"}}", test.before, test.after)
			for i, shard := range splitShards(c.MySQL) {
				db, _, err := connect.NewMySQL(shard)
				if err != nil {
					t.Fatal(err)
				}
				defer db.Close()
				if err := db.PingContext(t.Context()); err != nil {
					t.Errorf("shard %d: %v", i, err)
				}
			}
		})
	}
}

func TestPGXConnectsWithARotatedPassword(t *testing.T) {
	server := testserver.Postgres(t)
	server.Exec("CREATE USER app PASSWORD 'new'")
	write(t, server.Exec("SHOW hba_file"), "host all all all scram-sha-256\n")
	server.Restart()
	at := "@" + server.Addr() + "/dedup?sslmode=disable"
	c := loadAndRotate(t, "{type: postgres, postgres: {dsn_file: secret}}", "postgres://app:old"+at, "postgres://app:new"+at)
	db, _, err := connect.OpenPostgres(t.Context(), c.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, isPGX := db.Driver().(*stdlib.Driver); !isPGX {
		t.Errorf("got the driver %T, want pgx's own", db.Driver())
	}
}
