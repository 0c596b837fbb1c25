// Package pgstore keeps deduplication records in a table of PostgreSQL. Use this when your service has its data there:
// the record can then be committed in the same transaction as the handler's changes.
//
//	records, err := pgstore.New(db, pgstore.Options{})
//	if err != nil { … }
//	err = records.Migrate(ctx) // or give records.Schema() to your migration tool
//
// Start with [New]. The package imports no driver, and works with pgx and lib/pq. For a pgxpool.Pool, use package
// pgxstore. Run package sweep beside your consumers to remove expired records.
//
// # The pool
//
// The store changes no setting of a session, and works at every isolation level. Behind PgBouncer in transaction mode,
// pgx needs default_query_exec_mode=exec and lib/pq needs binary_parameters=yes. With lib/pq, that parameter also saves
// one round trip for each statement. Give lib/pq a connect_timeout, too: otherwise a server that accepts a connection
// and never answers takes up a place in the pool.
//
// # Locks
//
// A transaction that writes a record holds an advisory lock on a 64-bit hash of the table's name and the key. A claim
// for a locked key is Busy, and the other keys of its batch go on. If one of your own advisory locks has the same
// number, it only delays that message.
//
// # Failover
//
// When a connection breaks, stays silent or leads to a standby, the store closes the pool's idle connections. Only a
// synchronous standby is sure to have every record. PostgreSQL shows a commit before that standby has it if the wait
// was cancelled, so the store waits for the standby before it answers that a key is done. With a synchronous standby, a
// duplicate therefore costs a commit. Do not end such waits with pg_cancel_backend: the server then reports success.
// Use pg_terminate_backend.
package pgstore
