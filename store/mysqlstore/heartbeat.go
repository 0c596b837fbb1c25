package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/mysqlcluster"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// heartbeats writes and reads heartbeats, which are rows in the table of records.
type heartbeats struct {
	pool  *pool
	table *table
}

// send writes a heartbeat, and tries again after a conflict. A heartbeat that reports a loss writes two rows, so it can
// deadlock with a statement that locks the gap between them.
func (h *heartbeats) send(ctx context.Context, p store.Heartbeat) (reply store.HeartbeatReply, err error) {
	err = h.pool.withConn(ctx, func(ctx context.Context, conn *sql.Conn) error {
		send := func() (err error) {
			reply, err = h.sendOnce(ctx, conn, p)
			return err
		}
		// Without READ WRITE, a read-only session rejects heartbeats just as it rejects records.
		return retryConflicts(ctx, func() error { return inTransaction(ctx, conn, "START TRANSACTION", send) })
	})
	return reply, h.pool.checkTableLock(ctx, err)
}

// sendOnce queries the values for the [store.HeartbeatReply], writes the heartbeat and commits the open transaction.
func (h *heartbeats) sendOnce(
	ctx context.Context, conn *sql.Conn, p store.Heartbeat,
) (b store.HeartbeatReply, err error) {
	if err := checkWritable(ctx, conn); err != nil {
		return b, err
	}
	own := h.rowOf(p.Application, p.Node.String())
	loss := h.rowOf(p.Application, "loss")
	if p.LossSuspected {
		if err := h.write(ctx, conn, loss, p.Number, settings.SuspectedLossRetention); err != nil {
			return b, err
		}
	}
	if err := h.readReply(ctx, conn, own, loss, &b); err != nil {
		return b, err
	}
	if b.Before < p.Number-1 {
		b.Before, err = h.lockedNumber(ctx, conn, own)
		if err != nil {
			return b, err
		}
	}
	if err := h.table.checkUniqueKey(ctx, conn); err != nil {
		return b, err
	}
	if err := h.write(ctx, conn, own, p.Number, settings.HeartbeatRetention); err != nil {
		return b, err
	}
	_, err = conn.ExecContext(ctx, "COMMIT"+noChain)
	return b, err
}

// rowOf returns the key of a heartbeat row, as a call. The key has no topic, so it cannot collide with a
// message's record.
func (h *heartbeats) rowOf(application, id string) *call {
	c := &call{}
	h.table.initCall(c, "", store.Key{Application: application, ID: "heartbeat " + id}, store.Owner{})
	return c
}

// write inserts or updates a heartbeat row with the heartbeat's sequence number.
func (h *heartbeats) write(ctx context.Context, conn *sql.Conn, c *call, number int64, retention time.Duration) error {
	if h.table.key.secondary.Load() {
		updated, err := h.updateExisting(ctx, conn, c, number, retention)
		if updated || err != nil {
			return err
		}
	}
	fragments := h.table.statements.heartbeat
	q := newStatement(fragments[0])
	h.table.addKeyValues(q, c)
	q.add(fragments[1], number, retention.Milliseconds(), retention.Milliseconds())
	_, err := conn.ExecContext(ctx, q.String())
	return err
}

// updateExisting updates a heartbeat row if it exists. If the unique key is not the primary key, an upsert of an
// existing row makes MySQL 8 block all new keys until the commit. The row is read first, because an UPDATE that finds
// nothing locks a gap.
func (h *heartbeats) updateExisting(
	ctx context.Context, conn *sql.Conn, c *call, number int64, retention time.Duration,
) (updated bool, err error) {
	where := newStatement(" WHERE ")
	h.table.addKey(where, h.table.keyValues(c))
	var rows int64
	err = conn.QueryRowContext(ctx, "SELECT COUNT(*) FROM "+h.table.quotedName()+where.String()).Scan(&rows)
	if err != nil || rows == 0 {
		return false, err
	}
	q := newStatement("UPDATE " + h.table.quotedName())
	q.add(" SET fencing_token = ?, expire_time = ? + ?", number, sqlText(nowIfSafeSession), retention.Milliseconds())
	rows, err = rowsAffected(conn.ExecContext(ctx, q.String()+where.String()))
	return rows > 0, err
}

// readReply queries the server's identity and clock, the sequence number of this consumer's previous
// heartbeat, and how long ago a consumer last suspected that the store had lost records.
func (h *heartbeats) readReply(ctx context.Context, conn *sql.Conn, own, loss *call, b *store.HeartbeatReply) error {
	fragments := h.table.statements.heartbeatReply
	q := newStatement(fragments[0])
	h.table.addKey(q, h.table.keyValues(own))
	q.add(fragments[1])
	h.table.addKey(q, h.table.keyValues(loss))
	q.add(fragments[2])
	var micros int64
	var id, host, port string
	var since sql.NullInt64
	if err := conn.QueryRowContext(ctx, q.String()).Scan(&micros, &id, &host, &port, &b.Before, &since); err != nil {
		return err
	}
	b.Time = time.UnixMicro(micros)
	b.SinceLossSuspected = -1
	if since.Valid {
		b.SinceLossSuspected = time.Duration(max(0, since.Int64)) * time.Millisecond
	}
	b.Server = host + ":" + port
	cluster, err := mysqlcluster.Find(ctx, conn)
	b.Run = cmp.Or(cluster.ID, id+" "+b.Server) // All nodes of a cluster have the same records.
	return err
}

// lockedNumber returns the sequence number in a heartbeat row, or 0, and locks the row.
//
// A node of a cluster may not have applied the previous heartbeat yet, which looks like data loss. With the lock,
// our transaction conflicts with that heartbeat, so ours commits only if the number that we read is current.
func (h *heartbeats) lockedNumber(ctx context.Context, conn *sql.Conn, c *call) (number int64, err error) {
	q := newStatement("SELECT fencing_token FROM " + h.table.quotedName() + " WHERE expire_time > " + now + " AND ")
	h.table.addKey(q, h.table.keyValues(c))
	err = conn.QueryRowContext(ctx, q.String()+" FOR UPDATE").Scan(&number)
	if errors.Is(err, sql.ErrNoRows) {
		return 0, nil
	}
	return number, err
}
