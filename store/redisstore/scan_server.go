package redisstore

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// maxRestarts limits how often a scan starts over because another server answered. Behind a proxy to several
// servers the scan would otherwise never end.
const maxRestarts = 100

// scanServer reads the next key names from a server that is not a cluster. A SCAN cursor is valid only in the
// Redis process that issued it, so the scan starts over after a restart or failover changes the run ID.
func (s *Store) scanServer(ctx context.Context, p *cursor, prefix string) ([]string, error) {
	run, names, next, err := s.scanStep(ctx, p, prefix)
	if err == nil && p.position != 0 && run != p.runID {
		p.restarts++
		if p.restarts > maxRestarts {
			return nil, fmt.Errorf("redisstore: scan: %w: the server has changed %d times during this scan; connect to it"+
				" without a proxy, or begin again with an empty Query.After", store.ErrInvalid, maxRestarts)
		}
		p.position = 0
		run, names, next, err = s.scanStep(ctx, p, prefix)
	}
	if err != nil {
		return nil, err
	}
	p.runID = run
	p.position = next
	p.end = next == 0
	return names, nil
}

// scanStep sends INFO and SCAN in one pipeline, so that the run ID and the key names come from the same Redis
// process. With Options.NoInfo the run ID is empty. It retries temporary failures.
func (s *Store) scanStep(ctx context.Context, p *cursor, prefix string) (run string, names []string, next uint64,
	err error) {
	match := globEscaper.Replace(prefix) + "*}"
	for try := 0; ; try++ {
		info := redis.NewStringCmd(ctx, "info", "server")
		scan := redis.NewScanCmd(ctx, nil, "scan", p.position, "match", match, "count", p.step)
		cmds := []redis.Cmder{noRetry{info}, noRetry{scan}}
		if s.options.NoInfo {
			cmds = cmds[1:]
		}
		err := s.send(ctx, s.client, cmds...)
		if err == nil {
			err = cmp.Or(scan.Err(), info.Err())
		}
		if err == nil {
			names, next := scan.Val()
			return parseInfo(info.Val())["run_id"], names, next, nil
		}
		if _, retry := classify(err); !retry || try == s.settings.retries || !s.backoff(ctx, try) {
			return "", nil, 0, storeError("scan", err)
		}
	}
}

// globEscaper escapes the characters that are special in the MATCH pattern of SCAN.
var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`)
