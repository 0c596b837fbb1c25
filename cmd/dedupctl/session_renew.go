package main

import (
	"context"
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/storeadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// settingsState returns a string that changes whenever learn could produce a different result.
func settingsState(groups []status.Group, scopeTopics []string) string {
	state := fmt.Sprint(scopeTopics)
	for _, g := range groups {
		state += fmt.Sprint(g.Name, len(g.Unsaved) > 0)
		for _, v := range g.Versions {
			state += v.Digest()
		}
	}
	return state
}

// renewed returns a session with the same flags and the same file, which has not learned or connected yet.
func (s *session) renewed() *session {
	return &session{sessionFlags: s.sessionFlags, given: s.given, unread: s.unread}
}

// shardsHaveChanged reports whether the given databases started or stopped matching the consumers' shards since the
// store was opened. The check needs new connections, so if they matched then, it runs only before a change.
func (s *session) shardsHaveChanged(ctx context.Context, beforeChange bool) (bool, error) {
	wereFine := contract.ShardDoubt(s.records) == nil
	if !s.searchesShards() || (wereFine && !beforeChange) {
		return false, nil
	}
	records, closeRecords, err := storeadmin.Open(ctx, s.config.Store, s.wanted())
	if err != nil {
		return false, err
	}
	_ = closeRecords() // It was only read.
	areFine := contract.ShardDoubt(records) == nil
	return areFine != wereFine, nil
}
