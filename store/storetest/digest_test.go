package storetest_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

func (s *reference) Digests(ctx context.Context, q store.DigestQuery) ([]store.Digest, string, error) {
	if err := s.check(ctx, q.Validate()); err != nil {
		return nil, "", err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.digests(s, q)
}

// digests has the place of a record in the order of expiry for a position.
func digests(s *reference, q store.DigestQuery) (page []store.Digest, next string, err error) {
	if q.After != "" && !strings.Contains(q.After, ":") {
		return nil, "", fmt.Errorf("%w: After is %.40q", store.ErrInvalid, q.After)
	}
	places := make(map[string]store.Digest)
	for name, rec := range s.records {
		if rec.state == done && time.Until(rec.expires) > q.MinExpiresIn {
			places[fmt.Sprintf("%020d:%s", rec.expires.UnixMilli(), name)] = rule.Hash(rec.key)
		}
	}
	next = q.After
	for _, place := range slices.Sorted(maps.Keys(places)) {
		if place > next && len(page) < q.Limit {
			page, next = append(page, places[place]), place
		}
	}
	return page, next, nil
}
