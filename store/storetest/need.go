package storetest

import "github.com/rocketmq-dedup/rocketmq-dedup-go/store"

// need is the set of abilities and hooks without which a case cannot run.
type need uint16

const (
	pulser need = 1 << iota
	noter
	getter
	knower
	digester
	forgetter
	transactor
	scanner
	sweeper
	corrupt
	wrongType
	persist
	hasExpiry
	silent
)

// missing names what n asks for and neither the store nor the hooks have.
func (n need) missing(s store.Store, h Hooks) string {
	_, pulses := s.(store.Pulser)
	_, notes := s.(store.Noter)
	_, gets := s.(store.Getter)
	_, knows := s.(store.Knower)
	_, digests := s.(store.Digester)
	_, forgets := s.(store.Forgetter)
	_, transacts := s.(store.Transactor)
	_, scans := s.(store.Scanner)
	_, sweeps := s.(store.Sweeper)
	for _, part := range []struct {
		need need
		have bool
		name string
	}{
		{pulser, pulses, "store.Pulser"},
		{noter, notes, "store.Noter"},
		{getter, gets, "store.Getter"},
		{knower, knows, "store.Knower"},
		{digester, digests, "store.Digester"},
		{forgetter, forgets, "store.Forgetter"},
		{transactor, transacts, "store.Transactor"},
		{scanner, scans, "store.Scanner"},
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
