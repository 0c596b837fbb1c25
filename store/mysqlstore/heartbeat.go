package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Heartbeat returns one reply for the server, or for the whole Galera cluster. Heartbeats are committed like
// records, so a failover that loses records also loses heartbeats. A restart alone is not reported, because it
// loses no committed records. Heartbeat does not retry.
//
// It uses one transaction, so that proxies send all of it to the primary.
func (s *Store) Heartbeat(ctx context.Context, p store.Heartbeat) ([]store.HeartbeatReply, error) {
	if err := p.Validate(); err != nil {
		return nil, fmt.Errorf("mysqlstore: heartbeat: %w", err)
	}
	b, err := s.heartbeat(ctx, p)
	if err != nil {
		if isBadSession(err) {
			s.resetSessions(ctx)
		}
		return nil, s.storeError("heartbeat", err)
	}
	return []store.HeartbeatReply{b}, nil
}

func (s *Store) heartbeat(ctx context.Context, p store.Heartbeat) (b store.HeartbeatReply, err error) {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return b, s.noConn(err)
	}
	defer tx.Rollback() // This does nothing after the commit.
	if _, err := tx.ExecContext(ctx, disableChaining); err != nil {
		return b, err
	}
	if err := checkWritable(ctx, tx); err != nil {
		return b, err
	}
	own := s.heartbeatRow(p.Application, p.Node.String())
	loss := s.heartbeatRow(p.Application, "doubt")
	if p.LossSuspected {
		if err := s.writeHeartbeat(ctx, tx, loss, p.Number, limits.SuspectedLossRetention); err != nil {
			return b, err
		}
	}
	if err := s.readHeartbeatReply(ctx, tx, own, loss, &b); err != nil {
		return b, err
	}
	if err := s.writeHeartbeat(ctx, tx, own, p.Number, limits.HeartbeatRetention); err != nil {
		return b, err
	}
	// COMMIT is sent as a statement, because sql.Tx.Commit takes no context.
	_, err = tx.ExecContext(ctx, "COMMIT")
	return b, err
}

// heartbeatRow returns the key of a heartbeat row, as a call. The key has no topic, so it cannot collide with a
// message's record.
func (s *Store) heartbeatRow(application, id string) *call {
	c := &call{}
	s.initCall(c, "", store.Key{Application: application, ID: "pulse " + id}, store.Owner{})
	return c
}

// writeHeartbeat inserts or updates a heartbeat row with the heartbeat's sequence number.
func (s *Store) writeHeartbeat(ctx context.Context, tx *sql.Tx, c *call, number int64, retention time.Duration) error {
	fragments := s.statements.heartbeat
	q := newStatement(fragments[0])
	s.addKeyValues(q, c)
	q.add(fragments[1], number, retention.Milliseconds(), retention.Milliseconds())
	_, err := tx.ExecContext(ctx, q.String())
	return err
}

// readHeartbeatReply queries the server's identity and clock, the sequence number of this consumer's previous
// heartbeat, and how long ago a consumer last suspected that the store had lost records.
func (s *Store) readHeartbeatReply(ctx context.Context, tx *sql.Tx, own, loss *call, b *store.HeartbeatReply) error {
	fragments := s.statements.heartbeatReply
	q := newStatement(fragments[0])
	s.addKey(q, s.keyValues(own))
	q.add(fragments[1])
	s.addKey(q, s.keyValues(loss))
	q.add(fragments[2])
	var micros int64
	var id, host, port string
	var since sql.NullInt64
	if err := tx.QueryRowContext(ctx, q.String()).Scan(&micros, &id, &host, &port, &b.Before, &since); err != nil {
		return err
	}
	b.Time = time.UnixMicro(micros)
	b.SinceLossSuspected = -1
	if since.Valid {
		b.SinceLossSuspected = time.Duration(max(0, since.Int64)) * time.Millisecond
	}
	b.Server = host + ":" + port
	b.Run = id + " " + b.Server
	var name, cluster string
	err := tx.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE 'wsrep_cluster_state_uuid'").Scan(&name, &cluster)
	switch {
	case err == nil && strings.Trim(cluster, "0-") != "": // All nodes of a Galera cluster have the same records.
		b.Run = cluster
	case err != nil && !errors.Is(err, sql.ErrNoRows):
		return err
	}
	return nil
}

// Heartbeat returns a reply for each shard, with the shard's number as Part. It asks all shards at the same
// time.
func (s *Sharded) Heartbeat(ctx context.Context, p store.Heartbeat) ([]store.HeartbeatReply, error) {
	if err := p.Validate(); err != nil {
		return nil, fmt.Errorf("mysqlstore: heartbeat: %w", err)
	}
	replies := make([][]store.HeartbeatReply, len(s.shards))
	err := s.forEachShard(func(i int, shard *Store) (err error) {
		replies[i], err = shard.Heartbeat(ctx, p)
		for j := range replies[i] {
			replies[i][j].Part = strconv.Itoa(i)
		}
		return err
	})
	return slices.Concat(replies...), err
}
