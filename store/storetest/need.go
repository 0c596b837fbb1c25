package storetest

import (
	"context"
	"errors"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// need is a bit set of the optional interfaces and hooks that a case requires.
type need uint16

const (
	needHeartbeats need = 1 << iota
	needFingerprints
	needMonitor
	needInspector
	needTransactor
	needBatches
	needStepTransactor
	needSweeper
	needCorrupt
	needWrongType
	needPersist
	needHasExpiry
	needSilent
)

// missing returns the name of the first required interface or hook that the store or harness lacks, or "".
func (n need) missing(ctx context.Context, s store.Store, h Harness) string {
	_, monitors := s.(store.Monitor)
	_, inspects := s.(store.Inspector)
	_, transacts := s.(store.Transactor)
	_, transactsSteps := store.As[store.StepTransactor](s)
	_, sweeps := s.(store.Sweeper)
	for _, part := range []struct {
		need need
		have bool
		name string
	}{
		{needHeartbeats | needMonitor, monitors, "store.Monitor"},
		{needHeartbeats, !h.NoHeartbeats, "heartbeats"},
		{needFingerprints, !h.NoFingerprints, "fingerprints"},
		{needInspector, inspects, "store.Inspector"},
		{needTransactor, transacts, "store.Transactor"},
		{needBatches, n&needBatches != 0 && allowsBatches(ctx, s), "transactions for batches"},
		{needStepTransactor, transactsSteps, "store.StepTransactor"},
		{needSweeper, sweeps, "store.Sweeper"},
		{needCorrupt, h.Corrupt != nil, "Corrupt hook"},
		{needWrongType, h.WrongType != nil, "WrongType hook"},
		{needPersist, h.Persist != nil, "Persist hook"},
		{needHasExpiry, h.HasExpiry != nil, "HasExpiry hook"},
		{needSilent, h.Silent != nil, "Silent hook"},
	} {
		if n&part.need != 0 && !part.have {
			return part.name
		}
	}
	return ""
}

// allowsBatches reports whether s is a Transactor that does not refuse batches.
func allowsBatches(ctx context.Context, s store.Store) bool {
	transactor, ok := s.(store.Transactor)
	if !ok {
		return false
	}
	_, err := transactor.TransactBatch(ctx, nil, nil)
	return !errors.Is(err, store.ErrInvalid)
}
