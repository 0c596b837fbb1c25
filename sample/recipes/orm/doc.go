// Package orm has handlers that write with sqlx, GORM or plain database/sql, in one
// transaction with the record of the message. Use this when your code uses one of them and
// must save each order exactly once: copy [SQLX] or [GORM], or [Ent] for ent.
//
// With every library:
//
//   - Write through the transaction and begin none of your own. Savepoints are allowed.
//     Never call Commit or Rollback, and create no tables: MySQL commits before that.
//   - Return every error. After a deadlock or a lock timeout nothing is committed, and the
//     message is retried. On MySQL, the pool must use mysqlstore.Connector.
//   - If a unique index of your table says that the work is done, return dedup.AlreadyDone.
//     The message is then acknowledged.
package orm
