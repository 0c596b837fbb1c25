package storetest

import "github.com/rocketmq-dedup/rocketmq-dedup-go/store"

// need is the set of abilities and hooks without which a case cannot run.
type need uint16

const (
	pulser need = 1 << iota
	noter
	getter
	digester
	transactor
	sweeper
	corrupt
	wrongType
	persist
	hasExpiry
	silent
)

// missing names what n asks for and neither the store nor the hooks have.
func (n need) missing(s store.Store, h Harness) string {
	_, pulses := s.(store.Monitor)
	_, gets := s.(store.Inspector)
	_, digests := s.(store.Digester)
	_, transacts := s.(store.Transactor)
	_, sweeps := s.(store.Sweeper)
	for _, part := range []struct {
		need need
		have bool
		name string
	}{
		{pulser | noter, pulses, "store.Monitor"},
		{pulser, !h.NoHeartbeats, "heartbeats"},
		{getter, gets, "store.Inspector"},
		{digester, digests, "store.Digester"},
		{transactor, transacts, "store.Transactor"},
		{sweeper, sweeps, "store.Sweeper"},
		{corrupt, h.Corrupt != nil, "Corrupt hook"},
		{wrongType, h.WrongType != nil, "WrongType hook"},
		{persist, h.Persist != nil, "Persist hook"},
		{hasExpiry, h.HasExpiry != nil, "HasExpiry hook"},
		{silent, h.Silent != nil, "Silent hook"},
	} {
		if n&part.need != 0 && !part.have {
			return part.name
		}
	}
	return ""
}
