package redisstore

import (
	"context"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// SaveSteps is not supported by this store.
func (*Store) SaveSteps(context.Context, store.Key, store.Owner, store.Steps) error {
	return store.ErrInvalid
}

// LoadSteps is not supported by this store.
func (*Store) LoadSteps(context.Context, store.Key, store.Owner) (store.Steps, error) {
	return "", store.ErrInvalid
}
