package testserver

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

// MySQL is like [MariaDB], but starts Oracle's MySQL 5.6 in strict mode. The server must be in the folder that
// DEDUP_TEST_MYSQL_HOME names; scripts/services.sh downloads it.
func MySQL(t testing.TB, args ...string) *SQLServer {
	t.Helper()
	return mysqld(t, "DEDUP_TEST_MYSQL_HOME",
		append([]string{redoLog, "--sql-mode=NO_ENGINE_SUBSTITUTION,STRICT_TRANS_TABLES"}, args...))
}

// NewestMySQL is like [MariaDB], but starts MySQL 9.7 or later. The server must be in the folder that
// DEDUP_TEST_NEWEST_MYSQL_HOME names; scripts/services.sh downloads it.
func NewestMySQL(t testing.TB, args ...string) *SQLServer {
	t.Helper()
	return mysqld(t, "DEDUP_TEST_NEWEST_MYSQL_HOME",
		append([]string{"--innodb-redo-log-capacity=8M", "--skip-log-bin", "--mysqlx=OFF", "--secure-file-priv="}, args...))
}

// mysqld starts the MySQL server from the folder that the environment variable env names. The server gets a
// copy of the subfolder data/mysql, which holds a newly initialized data folder.
func mysqld(t testing.TB, env string, args []string) *SQLServer {
	t.Helper()
	skipIfDisabled(t)
	home := os.Getenv(env)
	if home == "" {
		noServer(t, "set "+env+" to the folder of mysqld, or run scripts/test.sh, which fetches it")
	}
	folders := []string{"--basedir=" + home, "--lc-messages-dir=" + filepath.Join(home, "share")}
	return startSQL(t, os.DirFS(filepath.Join(home, "data", "mysql")), func(options []string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(home, "mysqld"), slices.Concat(options, folders, args)...)
		cmd.Env = append(os.Environ(), "LD_LIBRARY_PATH="+home) // MySQL 5.6 needs a library from its own folder.
		return cmd
	})
}
