package main

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/benchkit"
)

// The table and the statements of the Java library, RocketMQDedupListener.
const (
	javaTable = "CREATE TABLE IF NOT EXISTS t_rocketmq_dedup (" +
		"application_name varchar(255) NOT NULL, topic varchar(255) NOT NULL, tag varchar(16) NOT NULL, " +
		"msg_uniq_key varchar(255) NOT NULL, status varchar(16) NOT NULL, expire_time bigint(20) NOT NULL, " +
		"UNIQUE KEY uniq_key (application_name, topic, tag, msg_uniq_key) USING BTREE" +
		") ENGINE=InnoDB DEFAULT CHARSET=utf8 ROW_FORMAT=COMPACT"
	javaInsert = "INSERT INTO t_rocketmq_dedup(expire_time, status, application_name, topic, tag, msg_uniq_key) " +
		"VALUES (?, 'CONSUMING', ?, ?, ?, ?)"
	javaWhere  = " WHERE application_name = ? AND topic = ? AND tag = ? AND msg_uniq_key = ?"
	javaExpire = "DELETE FROM t_rocketmq_dedup" + javaWhere + " AND expire_time < ?"
	javaSelect = "SELECT status FROM t_rocketmq_dedup" + javaWhere
	javaUpdate = "UPDATE t_rocketmq_dedup SET expire_time = ?, status = 'CONSUMED'" + javaWhere
)

// javaSQL deduplicates with the SQL statements of the Java library, in a temporary table.
type javaSQL struct {
	db    *sql.DB
	table string
}

func newJavaSQL(ctx context.Context, s workload, calls *roundTrips) (*javaSQL, error) {
	db, err := openMySQL(ctx, s, calls, s.Callbacks)
	if err != nil {
		return nil, err
	}
	j := &javaSQL{db, s.Table}
	return j, j.exec(ctx, javaTable)
}

func (j *javaSQL) withTable(statement string) string {
	return strings.Replace(statement, "t_rocketmq_dedup", j.table, 1)
}

func (j *javaSQL) exec(ctx context.Context, statement string, args ...any) error {
	_, err := j.db.ExecContext(ctx, j.withTable(statement), args...)
	return err
}

func (j *javaSQL) deduplicate(group string, handle listener.Handler) listener.Handler {
	return func(ctx context.Context, m *primitive.MessageExt) error {
		key := []any{group, m.Topic, m.GetTags(), benchkit.OrderNo(m.Body)}
		err := j.exec(ctx, javaInsert, append([]any{expiryMillis(time.Minute)}, key...)...)
		if e, ok := errors.AsType[*mysql.MySQLError](err); ok && e.Number == 1062 { // duplicate entry
			return j.checkDone(ctx, key)
		}
		if err == nil {
			err = handle(ctx, m)
		}
		if err != nil {
			return err
		}
		return j.exec(ctx, javaUpdate, append([]any{expiryMillis(24 * time.Hour)}, key...)...)
	}
}

// checkDone returns nil if the key's row says that the message was consumed. Like the Java library, it first
// deletes the row if it has expired.
func (j *javaSQL) checkDone(ctx context.Context, key []any) error {
	if err := j.exec(ctx, javaExpire, append(key, expiryMillis(0))...); err != nil {
		return err
	}
	var status string
	err := j.db.QueryRowContext(ctx, j.withTable(javaSelect), key...).Scan(&status)
	if err == nil && status != "CONSUMED" {
		err = errConsuming
	}
	return err
}

// expiryMillis returns now plus a duration in Unix milliseconds, the Java library's format for expiry times.
func expiryMillis(d time.Duration) int64 { return time.Now().Add(d).UnixMilli() }
