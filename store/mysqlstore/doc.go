// Package mysqlstore stores deduplication records in a table in MySQL 5.6 or later, MariaDB 10.4 or later, or a
// compatible server. Use it when consumers run on several machines and records must be as durable as your database.
//
// Start with [Open], which takes a DSN, opens its own pool and creates the table. To use your service's existing
// github.com/go-sql-driver/mysql pool, call [New]; you remain responsible for closing that pool:
//
//	cfg, err := mysql.ParseDSN("dedup:password@tcp(127.0.0.1:3306)/orders?timeout=5s")
//	connector, err := mysql.NewConnector(cfg)
//	db := sql.OpenDB(mysqlstore.Connector(connector))
//	db.SetMaxOpenConns(16)
//	db.SetMaxIdleConns(16) // the default of 2 would open and close connections all the time
//	records, err := mysqlstore.New(db, mysqlstore.Options{})
//	err = records.Migrate(ctx) // creates the table; or run records.Schema() with your own tool
//	err = records.Check(ctx)   // tests the server and the table
//
// [NewSharded] spreads the records over several databases.
//
// docs/deploy.md lists the tested servers. On others, [Store.Check] runs every statement on test records and reports
// incorrect results.
//
// # The pool
//
// The pool needs at least four connections. If handlers share the pool, allow two more connections than they use
// concurrently, so that leases can be renewed. Transaction handlers and dedup.StepTx require a [Connector]. If the pool
// is unlimited, the Store uses at most 32 connections for messages, 30 of them for transactions. The DSN may set any
// character set and time zone.
//
// The Store waits only briefly for a lock (see Locks), and your statements keep their timeouts. On MariaDB that costs
// nothing for claims and completes. On MySQL, a [Connector] changes the timeouts with one statement whenever a
// connection passes between the Store and your code. Without a Connector, the Store reads, sets and restores them
// around each of its statements, so a single message takes eight round trips instead of two.
//
// # Permissions
//
// The database user needs SELECT, INSERT, UPDATE and DELETE on the table, and CREATE to call Migrate.
// Upgrading the Java library's table also needs ALTER and INDEX.
//
// # Guarantees
//
// A new key is claimed with one INSERT. Its owner renews the claim, saves steps and completes it with one UPDATE each.
// In every other case the Store reads the row, decides, and writes the row only if it has not changed meanwhile
// (compare-and-swap). So every change is atomic under every isolation level, and no row stays locked between two
// statements, except in your transactions. A duplicate costs one failed INSERT and one SELECT; in a series of
// duplicates, only the SELECT. A rejected claim writes nothing.
//
// Only the server's clock is used. If the reply to a claim is lost, the claim is retried and the server recognizes its
// owner ID. Statements are also retried after a deadlock, which can occur when batches from different consumers share
// keys. Errors never contain a key or a password.
//
// If autocommit is turned off server-wide while consumers are running, statements fail instead of being lost. The
// Store then corrects autocommit and completion_type on that connection, and retries the statement. Calls that are not
// tied to a message, such as Sweep and Forget, return the error instead. ProxySQL keeps one connection for each client
// that reads such variables.
//
// # Limitations
//
// A failover to a lagging replica loses the latest records. So does a server crash, unless
// innodb_flush_log_at_trx_commit is 1. Keys whose records were lost are processed again; [Store.Heartbeat] detects the
// loss. A transaction's work is lost with its record, so its message must be redelivered; see docs/runbook.md. Without
// log_bin and sync_binlog = 1, a crash can also undo a commit that has already caused a duplicate to be skipped.
//
// # Failovers and proxies
//
// Every read runs in a transaction or is a SELECT … FOR UPDATE, so a proxy that splits reads from
// writes sends it to the primary. When a call finds the server read-only or unresponsive, the Store closes the pool's
// idle connections, and the next call reconnects. For Galera, Group Replication and OceanBase, see "When one database
// is not enough" in docs/stores.md.
//
// For ProxySQL, set transaction_persistent=1, and add a rule that sends ^SELECT.*FOR UPDATE to the primary. A proxy
// must preserve the error numbers 1062, 1205 and 1213; Check tests the first. If it shares server connections between
// clients, it must track innodb_lock_wait_timeout and lock_wait_timeout for each client, which ProxySQL does since
// version 2.4. ProxySQL ignores a client's wait_timeout, so set its mysql-max_transaction_idle_time to the lease, or an
// unreachable consumer keeps its row locks. These settings have not been tested through a real proxy.
//
// # Records
//
// [Store.Schema] returns the CREATE TABLE statement; sql/native.sql explains the
// columns. A listener removes expired rows with package sweep. Until then
// they count as absent and only cost disk space.
//
// The primary key is (scope, tag, id), and there is no other index. So ascending keys, such as order numbers, are
// appended, and their inserts read no pages, however large the table. Random keys such as UUIDs cost a page read and a
// page write each once the table is larger than the buffer pool.
//
// A scope is the first 8 bytes of a hash of application and topic. The two names are saved once, in a
// row with the status METADATA, which is kept for 100 years. A Store rejects a second pair of names with
// the same hash. If you delete that row, scans omit the scope's records until a consumer has saved it again, which
// takes up to a minute. This query shows the names of all scopes:
//
//	SELECT id AS scope_in_hex, data AS names FROM dedup_record WHERE scope = X'0000000000000000' AND data LIKE '"%'
//
// The saved steps of an unfinished key are in the data column of its record.
//
// # Scans
//
// To find running, retrying or dead records, the server reads all records of the application. If you
// do that often in a large table, with package reconcile or with dedupctl, add this index under any name.
// Scans then use it:
//
//	ALTER TABLE dedup_record ADD KEY by_status (status)
//
// It needs about half as much space as the table, and makes claims and completes slower.
//
// # Changes to the table
//
// You may rename indexes, add indexes that are not unique, and add columns with a default or NULL. Migrate and Check
// reject any other unique key, a column that requires a value, and any change to our key or column types.
//
// You may also add an AUTO_INCREMENT primary key, or MySQL's generated invisible one, and keep (scope, tag, id) as a
// unique key; docs/stores.md shows the statement. The column must be a BIGINT, because duplicates use up values, too.
// If the unique key is dropped, duplicates are processed until the next heartbeat detects the change, about a second
// later. The Store then grants no claims until the key is restored. An AUTO_INCREMENT primary key has these costs:
//
//   - Each key is stored twice, which can cost a quarter of the throughput.
//   - A duplicate that waits for a running transaction can block the new keys that sort just before it. On MariaDB
//     under REPEATABLE READ, so does a transaction that takes over an existing record.
//   - On MySQL 8, a duplicate's failed INSERT blocks all new keys until its transaction has rolled back. To keep that
//     rare, the 1,000 transactions after a duplicate read their record first.
//   - The index for scans should be (status, scope, tag, id). Otherwise each page sorts the unfinished records.
//
// # Batching
//
// A single call is sent immediately. Calls that arrive while others are in flight share statements: one for the claims
// and one for the completes. A call that takes longer than 50 ms no longer delays others, and a row that fails a shared
// statement does not fail the other rows.
//
// No call is sent after its context's deadline. Every call returns by that deadline, or a quarter of a second
// later if it shares a statement. If the server grants a claim after its caller has abandoned the connection, the key
// stays busy for one lease.
//
// If the round trip to the server exceeds 0.4 ms, calls use up to half of the pool, and at most 16 connections, so that
// they need not wait for each other. The Store measures this latency with DO 0, at most eight times a second.
//
// # Locks
//
// A claim on a locked row returns Busy after one second, or two in a batch; MySQL 5.6 checks only once a second. If you
// use a dedup.Guard without a listener, set its CallTimeout to 5 s, or the guard will treat this delay as an outage.
//
// On MySQL, a handler's transaction inserts its record without changing the timeouts. If that takes over 250 ms, the
// Store closes the connection and tries again with short timeouts, so that a locked key is Busy after 2 to 4 seconds.
// Transactions then take two more round trips, until the Store has had no lock timeout for a minute, or for your
// innodb_lock_wait_timeout if that is longer.
//
// An open transaction blocks its own key but not the keys next to it, under REPEATABLE READ and READ COMMITTED. There
// are two exceptions. If a transaction rolls back while a duplicate's transaction waits for it, InnoDB gives the second
// one a gap lock. With ascending keys, new keys of that topic and tag then wait until it ends, or fail after a second.
// On MySQL that can also happen once at the end of a backup's lock, when an abandoned INSERT is rolled back. Rarely, a
// page splits exactly at a locked row, and new keys that sort just before that row wait in the same way.
//
// On MariaDB, restart the consumers if you change binlog_format to STATEMENT. Otherwise the Store's short lock timeouts
// can reach the replicas and stop replication.
//
// While a backup locks the table, the Store's statements do not pile up on the server. Each connection can leave one
// session behind: a handler's COMMIT or an abandoned INSERT, which wait with your timeout. So allow for twice the pool
// in max_connections.
//
// With sql_safe_updates, takeovers and releases are written one by one. On MariaDB a sweep then also deletes rows one
// by one, which takes about 20 times as long. Add sql_safe_updates=0 to the DSN to avoid both.
//
// # Unreachable consumers
//
// If a consumer's machine goes down, its connections stay open on the server, and so would its transactions. Therefore
// a handler's transaction sets the session's wait_timeout to the lease, rounded up to whole seconds. The Store's own
// statements and Migrate set it to ten seconds. The server then closes the connection and frees its locks.
//
// A live handler keeps its transaction for its whole max consume time: whenever the connection has been idle for a
// third of the lease, the [Connector] sends DO 0. If the handler has open Rows at that moment, the Connector first
// reads about 16 MB more of them into memory. After the max consume time it sends nothing more, so a hung handler's
// locks are released one lease later.
//
// The connection's original wait_timeout is restored before any other use, or after it has been idle for a third of the
// shortened timeout.
//
// The wait_timeout does not apply while a statement is running. So if several handlers on the failed machine were
// waiting for the same row, each gets it in turn and holds it for a lease, until innodb_lock_wait_timeout ends the
// other waits. On MariaDB, idle_transaction_timeout, if set, replaces wait_timeout.
//
// If the server goes down instead, a listener's heartbeats detect that another server has replaced it. A handler
// statement that still has no response one lease later fails, so that its worker can continue with the new primary.
//
// # Steps in a transaction
//
// [Store.TransactStep], which runs dedup.StepTx, needs SAVEPOINT. It fails before it starts behind a proxy without
// savepoints, and on MySQL with a driver wrapper that prepares every statement.
//
// # The binary log
//
// A single message adds 0.9 KB to MySQL's binary log, and 1.7 KB to MariaDB's, which also logs the text of
// statements (binlog_annotate_row_events). In batches it adds less than half of that, and a duplicate adds nothing.
// With binlog_format STATEMENT, the server logs an "unsafe statement" warning for each write, and READ COMMITTED does
// not work.
//
// # Sharing a table with the Java library
//
// [NewJavaCompatible] creates a Store that shares its table with the Java library RocketMQDedupListener. Java and Go
// consumers can then share a topic, and each skips what the other has done. Give both the same application name and the
// same key; Java's default key is key.MessageID.
//
// [Store.Migrate] upgrades the Java library's table in place. The key columns become VARBINARY, because their original
// collation ignores case. New columns have defaults, so Java consumers keep working, and can run during the upgrade if
// the server allows it. If MariaDB shows the table's key with USING HASH, lookups scan the table: shorten the key's
// columns and rebuild it as a B-tree.
//
// Between Go consumers the contract of package store holds. The Java library uses its own machine's clock, so set
// [Options].Skew to how far that may differ from the server's. The Java library also breaks some rules:
//
//   - It deletes and overwrites rows of other owners (rules 5 and 6).
//   - It runs a message whose row has an unknown status, or whose INSERT fails for any
//     reason other than a duplicate key.
//   - When several of its consumers find an expired row, more than one may run the
//     message: it treats a deadlock on its INSERT as success.
//   - When it completes a key that a Go consumer is running, that consumer loses its
//     claim, and its Complete still returns Completed.
//   - It ignores saved steps. When it takes a key over, it deletes the steps and runs its whole handler.
//   - It does not support fingerprints, so the shared table does not store them.
//   - Only Go consumers hash key parts over 765 bytes, so such a key can be processed once on each side.
package mysqlstore
