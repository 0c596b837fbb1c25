package target

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/storeadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// Renew returns a new session for the web UI, with the same flags and the same file. It has read the consumers' current
// settings, and has opened the broker if that is possible.
func (s *Session) Renew(ctx context.Context, allowsChanges bool) (*Session, error) {
	next := &Session{sessionFlags: s.sessionFlags, given: s.given, Unread: s.Unread}
	if err := next.connect(ctx, allowsChanges); err != nil {
		_ = next.Close() // Nothing was written.
		return nil, err
	}
	return next, nil
}

func (s *Session) connect(ctx context.Context, allowsChanges bool) error {
	if err := s.Learn(ctx, ""); err != nil {
		return err
	}
	s.readOnly = s.Known.UnknownGroup
	if s.WhyNoBroker() != nil || s.OtherClient {
		return nil
	}
	if allowsChanges { // A page that allows changes also offers replays.
		s.readOnly = s.unconfirmed
	}
	return s.OpenBroker(ctx)
}

// pingTimeout limits IsOutdated's first call. A confirmed change may wait for two of them, and its page must report a
// frozen store within 10 s.
const pingTimeout = 4 * time.Second

// IsOutdated reports whether the consumers' settings or their shards have changed since the session read them. With
// beforeChange, it also runs a check that needs new connections.
func (s *Session) IsOutdated(ctx context.Context, beforeChange bool) (bool, error) {
	if s.Records != nil {
		ctx, cancel := context.WithTimeout(ctx, pingTimeout)
		defer cancel()
		if err := status.Ping(ctx, s.Records); err != nil {
			return false, fmt.Errorf("cannot read the consumers' settings: %w", err)
		}
	}
	groups, err := s.readGroups(ctx)
	if err != nil {
		return false, fmt.Errorf("cannot read the consumers' settings: %w", err)
	}
	topics, err := s.readScopeTopics(ctx, s.Config.KeyApplication())
	if err != nil {
		return false, err
	}
	if settingsState(groups, topics) != settingsState(s.groups, s.scopeTopics) {
		return true, nil
	}
	return s.shardsHaveChanged(ctx, beforeChange)
}

// shardsHaveChanged reports whether the given databases started or stopped matching the consumers' shards since the
// store was opened. The check needs new connections, so if they matched then, it runs only before a change.
func (s *Session) shardsHaveChanged(ctx context.Context, beforeChange bool) (bool, error) {
	wereFine := contract.ShardDoubt(s.Records) == nil
	if !s.SearchesShards() || (wereFine && !beforeChange) {
		return false, nil
	}
	records, closeRecords, err := storeadmin.Open(ctx, s.Config.Store, s.wanted())
	if err != nil {
		return false, err
	}
	_ = closeRecords() // It was only read.
	areFine := contract.ShardDoubt(records) == nil
	return areFine != wereFine, nil
}

// settingsState returns a string that changes whenever Learn could produce a different result.
func settingsState(groups []status.Group, scopeTopics []string) string {
	var state strings.Builder
	fmt.Fprint(&state, scopeTopics)
	for _, g := range groups {
		fmt.Fprint(&state, g.Name, len(g.Unsaved) > 0)
		for _, v := range g.Versions {
			state.WriteString(v.Digest())
		}
	}
	return state.String()
}
