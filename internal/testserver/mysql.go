package testserver

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

// MySQL starts Oracle's mysqld 5.6 as [MariaDB] starts a mariadbd, in the strict
// mode that its usual configuration sets. It is in the folder that
// DEDUP_TEST_MYSQL_HOME names; scripts/services.sh fetches it.
func MySQL(t testing.TB, args ...string) *SQLServer {
	t.Helper()
	return mysqld(t, "DEDUP_TEST_MYSQL_HOME",
		append([]string{redoLog, "--sql-mode=NO_ENGINE_SUBSTITUTION,STRICT_TRANS_TABLES"}, args...))
}

// NewestMySQL starts the newest mysqld that scripts/services.sh could fetch, 9.7 or
// later, as [MariaDB] starts a mariadbd. It is in the folder that
// DEDUP_TEST_NEWEST_MYSQL_HOME names.
func NewestMySQL(t testing.TB, args ...string) *SQLServer {
	t.Helper()
	return mysqld(t, "DEDUP_TEST_NEWEST_MYSQL_HOME",
		append([]string{"--innodb-redo-log-capacity=8M", "--skip-log-bin", "--mysqlx=OFF", "--secure-file-priv="}, args...))
}

// mysqld starts the server in the folder that env names, where data/mysql is that of
// a new one.
func mysqld(t testing.TB, env string, args []string) *SQLServer {
	t.Helper()
	client, home := program(t, "mariadb"), os.Getenv(env)
	if home == "" {
		noServer(t, "set "+env+" to the folder of mysqld, or run scripts/test.sh, which fetches it")
	}
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "data"), os.DirFS(filepath.Join(home, "data", "mysql"))); err != nil {
		t.Fatalf("testserver: %v", err)
	}
	options := slices.Concat([]string{"--no-defaults"}, sqlOptions(t, dir), []string{
		"--basedir=" + home, "--lc-messages-dir=" + filepath.Join(home, "share"),
	}, args)
	s := &SQLServer{t: t, client: client, command: func() *exec.Cmd {
		cmd := exec.Command(filepath.Join(home, "mysqld"), options...)
		cmd.Env = append(os.Environ(), "LD_LIBRARY_PATH="+home) // 5.6 brings a library of its own
		return cmd
	}}
	s.begin()
	return s
}
