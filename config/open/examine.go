package open

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Examine makes the checks of the store that a consumer makes at its start, and looks at the clocks,
// persistence and replicas of its servers. It creates no table. It writes test records, so it needs the
// rights of a consumer.
func Examine(ctx context.Context, c config.Store) (all []admin.Finding) {
	ctx, cancel := withStartTimeout(ctx)
	defer cancel()
	if c.Uses("mysql") {
		all = append(all, examineMySQL(ctx, c.MySQL)...)
	}
	if c.Uses("sqlite") {
		all = append(all, examineSQLite(ctx, c.SQLite)...)
	}
	if c.Uses("redis") {
		all = append(all, examineRedis(ctx, c.Redis, c.Type == "layered")...)
	}
	return all
}

// startFindings turns the error of a store's start-up checks into lines for dedupctl doctor: one problem for each
// joined error, or one "ok" if there is no error.
func startFindings(server string, err error) (all []admin.Finding) {
	if err == nil {
		return []admin.Finding{diag.Found(server, "passes the checks that a consumer makes at its start")}
	}
	for _, err := range splitErrors(err) {
		what, fix, _ := strings.Cut(err.Error(), "; ")
		all = append(all, diag.Found(server, "%s", what).
			If(true, diag.Problem, "consumers cannot use this store", cmp.Or(fix, "correct that setting")))
	}
	return all
}

// examineRedis checks a Redis store. If Redis is only the cache of a layered store, it skips the checks of eviction,
// persistence and replicas.
func examineRedis(ctx context.Context, c config.Redis, isCache bool) []admin.Finding {
	c.AllowEviction = c.AllowEviction || isCache
	client, s, err := newRedis(c, store.MaxDuration)
	if err != nil {
		return startFindings("redis", err)
	}
	defer client.Close()
	if err = client.Ping(ctx).Err(); err != nil {
		return startFindings("redis", explained(err, redisCausesOf(c.TLS.Enabled)))
	}
	all := startFindings("redis", explained(s.Check(ctx), redisCausesOf(c.TLS.Enabled)))
	if isCache {
		return all
	}
	var mu sync.Mutex // guards all
	look := func(ctx context.Context, master *redis.Client) error {
		found, err := examineMaster(ctx, master)
		mu.Lock()
		defer mu.Unlock()
		all = append(all, found...)
		return err
	}
	switch client := client.(type) {
	case *redis.ClusterClient:
		err = client.ForEachMaster(ctx, look)
	case *redis.Client:
		err = look(ctx, client)
	}
	if err != nil {
		all = append(all, diag.Unchecked("persistence", err))
	}
	return all
}

func examineMaster(ctx context.Context, master *redis.Client) ([]admin.Finding, error) {
	info, err := master.InfoMap(ctx).Result()
	if err != nil {
		return nil, err
	}
	at, again := master.Options().Addr, ", and their keys run again"
	policy, evicted := info["Memory"]["maxmemory_policy"], info["Stats"]["evicted_keys"]
	logs, replicas := info["Persistence"]["aof_enabled"], info["Replication"]["connected_slaves"]
	return []admin.Finding{
		checkClock(at, func() (time.Time, error) { return master.Time(ctx).Result() }),
		diag.Found("eviction", "%s has the policy %s, and has evicted %s keys", at, policy, evicted).
			If(policy != "noeviction", diag.Warning, "a full memory loses records"+again,
				"redis-cli CONFIG SET maxmemory-policy noeviction, then CONFIG REWRITE"),
		diag.Found("persistence", "%s has aof_enabled %s", at, logs).
			If(logs != "1", diag.Warning, "a crash loses records"+again,
				"redis-cli CONFIG SET appendonly yes, then CONFIG REWRITE"),
		diag.Found("replicas", "%s has %s", at, replicas).
			If(replicas == "0", diag.Warning, "while this server is down, all messages wait",
				"on a second server: redis-cli REPLICAOF HOST PORT"),
	}, nil
}

func examineMySQL(ctx context.Context, c config.MySQL) []admin.Finding {
	var address string // from the DSN, if there is one
	db, s, err := newMySQL(c, func(o *mysql.Config) { address = o.Addr })
	if err != nil {
		return startFindings("mysql", err)
	}
	defer db.Close()
	c.Migrate = false
	all := startFindings("mysql", startMySQL(ctx, db, s, c))
	if db.PingContext(ctx) != nil {
		return all
	}
	return append(all, checkClock(address, func() (time.Time, error) {
		var seconds float64
		err := db.QueryRowContext(ctx, "SELECT UNIX_TIMESTAMP(NOW(3))").Scan(&seconds)
		return time.UnixMilli(int64(seconds * 1000)), err
	}), checkFlushing(ctx, db), checkReplication(ctx, db))
}

func checkFlushing(ctx context.Context, db *sql.DB) admin.Finding {
	var flush int
	if err := db.QueryRowContext(ctx, "SELECT @@innodb_flush_log_at_trx_commit").Scan(&flush); err != nil {
		return diag.Unchecked("persistence", err)
	}
	return diag.Found("persistence", "innodb_flush_log_at_trx_commit is %d", flush).
		If(flush == 0 || flush == 2, diag.Warning, "a crash loses the last second of records, and their keys run again",
			"SET GLOBAL innodb_flush_log_at_trx_commit = 1")
}

func checkReplication(ctx context.Context, db *sql.DB) admin.Finding {
	var name, value string
	err := db.QueryRowContext(ctx, "SHOW GLOBAL STATUS WHERE Value = 'ON' AND Variable_name IN "+
		"('Rpl_semi_sync_master_status', 'Rpl_semi_sync_source_status', 'wsrep_ready')").Scan(&name, &value)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return diag.Found("replicas", "neither semi-synchronous replication nor Galera is on").
			If(true, diag.Warning, "a failover to a replica can lose records, and their keys run again",
				"if you fail over: SET GLOBAL rpl_semi_sync_source_enabled = 1 (MariaDB: rpl_semi_sync_master_enabled)")
	case err != nil:
		return diag.Unchecked("replicas", err)
	}
	return diag.Found("replicas", "%s is %s", name, value)
}

func examineSQLite(ctx context.Context, c config.SQLite) []admin.Finding {
	s, closeStore, err := sqliteRecords(ctx, c)
	if err == nil {
		err = errors.Join(explained(s.(interface{ Check(context.Context) error }).Check(ctx), sqliteCauses), closeStore())
	}
	return startFindings("sqlite", err)
}

// checkClock compares a server's clock with ours. A difference is only a warning, because no decision about a
// message compares two clocks.
func checkClock(server string, read func() (time.Time, error)) admin.Finding {
	before := time.Now()
	there, err := read()
	if err != nil {
		return diag.Unchecked("clock", err)
	}
	off := max(before.Sub(there), time.Until(there), 0).Round(time.Millisecond)
	return diag.Found("clock", "%s differs from this machine by %v", server, off).
		If(off > time.Second, diag.Warning, "when a server's clock is corrected in one step, leases end early or late",
			"on both machines: timedatectl set-ntp true")
}
