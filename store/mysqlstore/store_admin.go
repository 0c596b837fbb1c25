package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// Schema returns the statement that creates the table, for your own migration tool. The
// statement does nothing if the table exists.
func (s *Store) Schema() string { return s.schema.createStatement() + ";\n" }

// Plan returns the statements that create, upgrade or repair the table, in order, or none if it is up to date. It does
// not execute them.
func (s *Store) Plan(ctx context.Context) ([]string, error) {
	plan, err := readFromPrimary(ctx, s.pool, func(conn *sql.Conn) ([]string, error) {
		return s.schema.plan(ctx, conn)
	})
	if err != nil {
		return nil, s.pool.storeError("plan", err)
	}
	return plan, nil
}

// Migrate creates the table, or upgrades the Java library's table for [NewJavaCompatible]. Any number of instances may
// call it concurrently. One of them upgrades the table while the others wait, for as long as ctx allows. The server
// copies a table to upgrade it, so for a large one, run the statements of [Store.Plan] with an online schema change
// tool.
//
// Migrate never alters any other existing table. If the columns or keys were changed so that the Store cannot work, the
// error contains a [*store.Problem] with the statement that repairs them.
func (s *Store) Migrate(ctx context.Context) error {
	// On Galera, another instance's CREATE TABLE aborts this one's queries with a deadlock error.
	if err := retryConflicts(ctx, func() error { return s.schema.migrate(ctx) }); err != nil {
		return asProblem(s.pool.storeError("migrate", err))
	}
	return nil
}

// Check reads a connection's settings, compares the table with the expected schema, and runs every
// statement on test records. The returned error joins each [*store.Problem] found and any errors that interrupted the
// check. Check does not touch the application's records.
func (s *Store) Check(ctx context.Context) error {
	c := checker{pool: s.pool, schema: s.schema, records: s}
	return c.check(ctx)
}

// Get reads the record of k.
func (s *Store) Get(ctx context.Context, k store.Key) (store.Record, error) {
	if err := k.Validate(); err != nil {
		return store.Record{}, fmt.Errorf("mysqlstore: get: %w", err)
	}
	return s.inspector.get(ctx, k)
}

// Scan lists records in key order. To find running, retrying or dead records, the server reads all
// records of the application, 50,000 per page, unless you add the index from "Scans" in the package comment.
func (s *Store) Scan(ctx context.Context, q store.Query) (store.Page, error) {
	at, err := sqlrows.ParseCursor(q.After, len(s.table.layout.keyColumns))
	if err = errors.Join(q.Validate(), err); err != nil {
		return store.Page{}, fmt.Errorf("mysqlstore: scan: %w", err)
	}
	page, err := s.inspector.scan(ctx, q, at)
	if err != nil {
		return store.Page{}, s.pool.storeError("scan", err)
	}
	return page, nil
}

// Forget removes the record of k.
func (s *Store) Forget(ctx context.Context, k store.Key) error {
	if err := k.Validate(); err != nil {
		return fmt.Errorf("mysqlstore: forget: %w", err)
	}
	return s.inspector.forget(ctx, k)
}

// Sweep reads the next limit rows in key order, without locks, and deletes the expired ones, up to 500 per statement.
// If a transaction has locked one of them for longer than a second, Sweep leaves the expired rows that it has not yet
// deleted for the next pass.
func (s *Store) Sweep(ctx context.Context, after string, limit int) (store.SweepResult, error) {
	if limit < 1 {
		return store.SweepResult{},
			fmt.Errorf("mysqlstore: sweep: %w: limit is %d, must be at least 1", store.ErrInvalid, limit)
	}
	at, _ := sqlrows.ParseCursor(after, len(s.table.layout.keyColumns)) // An unknown position means the start.
	result, err := s.sweeper.sweep(ctx, at, limit)
	if err != nil {
		return store.SweepResult{Examined: result.Examined, Removed: result.Removed}, s.pool.storeError("sweep", err)
	}
	return result, nil
}

// Heartbeat returns one reply for the server, or for its whole cluster. Heartbeats are committed like
// records, so a failover that loses records also loses heartbeats. A restart alone is not reported, because it
// loses no committed records. Heartbeat retries only after a deadlock.
//
// It uses one transaction, so that proxies send all of it to the primary.
func (s *Store) Heartbeat(ctx context.Context, p store.Heartbeat) ([]store.HeartbeatReply, error) {
	if err := p.Validate(); err != nil {
		return nil, fmt.Errorf("mysqlstore: heartbeat: %w", err)
	}
	b, err := s.heartbeats.send(ctx, p)
	if err != nil {
		if isBadSession(err) {
			s.pool.resetSessions(ctx)
		}
		return nil, s.pool.storeError("heartbeat", err)
	}
	s.pool.failovers.Observe(b.Run + " " + b.Server) // Run is the same on all nodes of a cluster.
	return []store.HeartbeatReply{b}, nil
}

// PutMetadata saves the items as rows in the records table, 64 per statement. It retries only on deadlock.
func (s *Store) PutMetadata(ctx context.Context, items []store.Metadata) error {
	if err := rule.ValidateMetadata(items); err != nil {
		return fmt.Errorf("mysqlstore: put metadata: %w", err)
	}
	if err := s.metadata.put(ctx, items); err != nil {
		return s.pool.storeError("put metadata", err)
	}
	return nil
}

// GetMetadata reads the metadata of the groups with one statement.
func (s *Store) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	items, err := s.metadata.get(ctx, groups)
	if err != nil {
		return nil, s.pool.storeError("get metadata", err)
	}
	return items, nil
}
