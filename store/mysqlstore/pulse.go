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

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Heartbeat returns one beat for the server, or for the whole Galera cluster. Pulses are
// committed like records, so a failover that loses records also loses pulses. A restart
// alone is not reported, because it loses no committed records. Heartbeat does not retry.
//
// It uses one transaction, so that proxies send all of it to the primary.
func (s *Store) Heartbeat(ctx context.Context, p store.Heartbeat) ([]store.HeartbeatReply, error) {
	if err := p.Validate(); err != nil {
		return nil, fmt.Errorf("mysqlstore: pulse: %w", err)
	}
	b, err := s.beat(ctx, p)
	if err != nil {
		if unfit(err) {
			s.refit(ctx)
		}
		return nil, s.failed("pulse", err)
	}
	return []store.HeartbeatReply{b}, nil
}

func (s *Store) beat(ctx context.Context, p store.Heartbeat) (b store.HeartbeatReply, err error) {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return b, s.noConn(err)
	}
	defer tx.Rollback() // does nothing after the commit
	if _, err := tx.ExecContext(ctx, unchained); err != nil {
		return b, err
	}
	if err := writable(ctx, tx); err != nil {
		return b, err
	}
	own, doubt := s.sign(p.Application, p.Node.String()), s.sign(p.Application, "doubt")
	if p.LossSuspected {
		if err := s.note(ctx, tx, doubt, p.Number, limits.SuspectedLossRetention); err != nil {
			return b, err
		}
	}
	if err := s.note(ctx, tx, own, p.Number, limits.HeartbeatRetention); err != nil {
		return b, err
	}
	if err := s.identify(ctx, tx, own, doubt, &b); err != nil {
		return b, err
	}
	// Commit of package sql has no context.
	_, err = tx.ExecContext(ctx, "COMMIT")
	return b, err
}

// sign is a call about a row that is no record.
func (s *Store) sign(application, id string) *call {
	c := &call{}
	c.parts, c.id = s.stored(store.Key{Application: application, ID: "pulse " + id})
	return c
}

// note writes a row that is no record.
func (s *Store) note(ctx context.Context, tx *sql.Tx, c *call, number int64, keep time.Duration) error {
	cut := s.texts.pulse
	text := s.appendNames([]byte(cut[0]), c)
	text = append(text, ",'PULSE',"+zeroToken+",0,0,0,0,"...)
	text = append(appendNumber(text, number), ","+now+","+now+"+"...)
	text = append(appendNumber(text, keep.Milliseconds()), cut[1]...)
	_, err := tx.ExecContext(ctx, string(text))
	return err
}

// identify asks who answers, the number from before, and since when there is a doubt.
func (s *Store) identify(ctx context.Context, tx *sql.Tx, own, doubt *call, b *store.HeartbeatReply) error {
	cut := s.texts.beat
	text := append(s.appendKey([]byte(cut[0]), own), cut[1]...)
	text = append(s.appendKey(text, doubt), cut[2]...)
	var micros int64
	var id, host, port string
	var since sql.NullInt64
	if err := tx.QueryRowContext(ctx, string(text)).Scan(&micros, &id, &host, &port, &b.Before, &since); err != nil {
		return err
	}
	b.Time, b.SinceLossSuspected = time.UnixMicro(micros), -1
	if since.Valid {
		b.SinceLossSuspected = time.Duration(max(0, since.Int64)) * time.Millisecond
	}
	b.Server = host + ":" + port
	b.Run = id + " " + b.Server
	var name, cluster string
	err := tx.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE 'wsrep_cluster_state_uuid'").Scan(&name, &cluster)
	switch {
	case err == nil && strings.Trim(cluster, "0-") != "": // its nodes have the same records
		b.Run = cluster
	case err != nil && !errors.Is(err, sql.ErrNoRows):
		return err
	}
	return nil
}

// Heartbeat returns a beat for each shard, with the shard's number as Part. It asks all
// shards at the same time.
func (s *Sharded) Heartbeat(ctx context.Context, p store.Heartbeat) ([]store.HeartbeatReply, error) {
	if err := p.Validate(); err != nil {
		return nil, fmt.Errorf("mysqlstore: pulse: %w", err)
	}
	beats := make([][]store.HeartbeatReply, len(s.shards))
	err := s.numbered(func(i int, shard *Store) (err error) {
		beats[i], err = shard.Heartbeat(ctx, p)
		for j := range beats[i] {
			beats[i][j].Part = strconv.Itoa(i)
		}
		return err
	})
	return slices.Concat(beats...), err
}
