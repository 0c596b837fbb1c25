package target

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/saved"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	inventoryMaxAge = 2 * time.Second // how long a listedBroker caches the inventory
	maxRecorded     = 100_000         // how many messages it remembers from records
)

var errOnlyListed = catalog.Detail.With(inspect.ErrIncomplete, catalog.OnlyListed)

// listedBroker is the broker for topics whose key or fingerprint is a Go function that only the service has. It takes
// each message's key and fingerprint from the consumers' lists and records. It is safe for concurrent use.
type listedBroker struct {
	inspect.Broker
	records     store.Store
	application string
	functions   map[string]saved.Functions // by topic

	mu       sync.Mutex // guards the fields below
	listed   map[status.FailureID]messageKey
	read     time.Time // when listed was read
	recorded map[status.FailureID]messageKey
}

// messageKey holds the values that the service's functions computed for a message.
type messageKey struct {
	key         store.Key
	fingerprint store.Fingerprint
}

func (b *listedBroker) Examine(ctx context.Context) []diag.Finding {
	return b.Broker.(diag.Examiner).Examine(ctx)
}

func (b *listedBroker) Read(ctx context.Context, ranges []inspect.Range, visit func(inspect.Message) bool) error {
	var errStore error
	err := b.Broker.Read(ctx, ranges, b.withKeys(ctx, visit, &errStore))
	return cmp.Or(errStore, err)
}

// LookUp also reads the business keys' records, because each one identifies the message that ran last.
func (b *listedBroker) LookUp(ctx context.Context, topic string, ids []string, visit func(inspect.Message) bool) error {
	if !b.functions[topic].Key {
		var errStore error
		err := b.Broker.LookUp(ctx, topic, ids, b.withKeys(ctx, visit, &errStore))
		return cmp.Or(errStore, err)
	}
	errStore := b.readRecords(ctx, topic, ids)
	err := b.Broker.LookUp(ctx, topic, ids, b.withKeys(ctx, visit, &errStore))
	return cmp.Or(errStore, err, errOnlyListed)
}

// withKeys returns a function that corrects a message and passes it to visit. If the store fails, that function sets
// *errStore and stops the reading.
func (b *listedBroker) withKeys(
	ctx context.Context, visit func(inspect.Message) bool, errStore *error,
) func(inspect.Message) bool {
	return func(m inspect.Message) bool {
		if f, found := b.functions[m.Key.Topic]; found {
			*errStore = cmp.Or(*errStore, b.correct(ctx, &m, f))
		}
		return *errStore == nil && visit(m)
	}
}

// correct sets a message's key or fingerprint to the one that the consumers saved. It returns only store errors.
func (b *listedBroker) correct(ctx context.Context, m *inspect.Message, f saved.Functions) error {
	known, err := b.find(ctx, status.FailureIDOf(m.Key, m.Number), m.Checksum)
	if err == nil && known.key.ID == "" && m.OtherNumber != 0 {
		known, err = b.find(ctx, status.FailureIDOf(m.Key, m.OtherNumber), m.Checksum)
	}
	if f.Fingerprint {
		m.Fingerprint = known.fingerprint
	}
	switch {
	case f.Key && known.key.ID != "":
		m.Key = known.key
		m.Err = nil
		if keyexpr.IsUnset(known.key.ID) { // Different orders share this key, and only their fingerprints differ.
			m.Fingerprint = cmp.Or(m.Fingerprint, known.fingerprint)
		}
	case f.Key:
		m.Key.ID = ""
		m.Err = status.ErrNotListed
	case m.Dead && known.key.ID == "": // It may be a conflict, so a done key must not resolve it.
		m.Err = cmp.Or(m.Err, status.ErrNotListed)
	}
	return err
}

// find returns the key of a message, or the zero value if no consumer has listed or recorded it.
func (b *listedBroker) find(ctx context.Context, id status.FailureID, checksum uint32) (messageKey, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.read) > inventoryMaxAge {
		inventory, err := status.ReadInventory(ctx, b.records, b.application)
		if err != nil {
			return messageKey{}, err
		}
		b.listed = map[status.FailureID]messageKey{}
		for _, e := range inventory.Entries {
			if e.Key.ID != "" {
				b.listed[e.ID()] = messageKey{e.Key, e.Fingerprint}
			}
		}
		b.read = time.Now()
	}
	return cmp.Or(b.listed[id.With(checksum)], b.listed[id], b.recorded[id]), nil
}

// readRecords remembers which messages the business keys' records refer to, under any tag.
func (b *listedBroker) readRecords(ctx context.Context, topic string, ids []string) error {
	scopes, err := status.ReadScopes(ctx, b.records, b.application)
	if err != nil {
		return err
	}
	for _, scope := range scopes {
		if scope.Topic != topic {
			continue
		}
		for _, id := range ids {
			if err := b.readRecord(ctx, scope.Key(id)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *listedBroker) readRecord(ctx context.Context, k store.Key) error {
	r, err := b.records.Get(ctx, k)
	if errors.Is(err, store.ErrNoRecord) || errors.Is(err, store.ErrInvalid) {
		return nil
	}
	if err != nil || r.Owner.Message() == 0 {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.recorded == nil || len(b.recorded) == maxRecorded {
		b.recorded = map[status.FailureID]messageKey{}
	}
	b.recorded[status.FailureIDOf(k, r.Owner.Message())] = messageKey{k, r.Fingerprint}
	return nil
}
