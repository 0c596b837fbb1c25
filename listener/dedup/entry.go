package dedup

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// entry is one success in the journal.
type entry struct {
	key    store.Key
	token  store.Token
	keep   time.Duration // after this time there is nothing left to record
	since  time.Duration // when it came
	sameID *entry        // see entries
	strict bool          // copies wait until it is recorded
	told   bool          // that it waits: its delivery or the log has said so

	ended      bool // it is recorded or given up
	completion store.Completion
	err        error         // why it is not recorded
	done       chan struct{} // closed when it has ended; nil while nobody waits for that
}

// entries are found by the IDs of their keys, which is much quicker than by all four parts.
// The few that share an ID form a list.
type entries map[string]*entry

// find returns the entry of k, or nil.
func (es entries) find(k *store.Key) *entry {
	e := es[k.ID]
	for e != nil && e.key != *k {
		e = e.sameID
	}
	return e
}

func (es entries) add(e *entry) { e.sameID, es[e.key.ID] = es[e.key.ID], e }

func (es entries) remove(e *entry) {
	switch before := es[e.key.ID]; {
	case before != e:
		for before.sameID != e {
			before = before.sameID
		}
		before.sameID = e.sameID
	case e.sameID != nil:
		es[e.key.ID] = e.sameID
	default:
		delete(es, e.key.ID)
	}
}
