package mysqlstore

import (
	"database/sql/driver"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore/internal/txwatch"
)

// Connector makes transactions faster and safer: pass its result to sql.OpenDB. It
// wraps the connections of c, the connector of go-sql-driver/mysql or of a wrapper
// around that, so that [Store.Transact] sees the errors of your statements.
//
// A transaction then takes three round trips less. Your handler's Commit is refused, and so
// are statements that commit, such as TRUNCATE. And if your handler hides a deadlock
// or a lock wait timeout, its further statements fail and everything is rolled back.
// Without a Connector, such statements can be committed without the earlier ones. Errors
// that a stored procedure handles stay invisible, so these statements do not fail.
//
// The connections behave as those of c, except in [database/sql.Conn.Raw], whose
// function gets the wrapper. Connections of other drivers are returned unchanged.
func Connector(c driver.Connector) driver.Connector { return txwatch.Connector(c, mayRollBack) }
