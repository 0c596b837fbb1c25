package rmqtest

import "math/rand/v2"

// duplication is the setting of DuplicateDeliveries: which share of the messages is stored twice.
type duplication struct {
	percent int
	random  *rand.Rand
}

// DuplicateDeliveries stores about percent of the messages twice from now on, as if the
// producer saw no answer and sent them again. A duplicate has the same body, keys and
// UNIQ_KEY but its own offset. It goes to the next queue of the topic, unless the message
// has a sharding key, so that both can run at the same time. The same seed and order of
// messages gives the same duplicates. Dead letters are not duplicated.
func (b *Broker) DuplicateDeliveries(percent int, seed uint64) {
	b.faults.mu.Lock()
	defer b.faults.mu.Unlock()
	b.faults.duplication = duplication{percent: percent, random: rand.New(rand.NewPCG(seed, 1))}
}

func (f *faults) duplicates() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.duplication.percent > 0 && f.duplication.random.IntN(100) < f.duplication.percent
}
