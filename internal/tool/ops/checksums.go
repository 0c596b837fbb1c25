package ops

import (
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// useListedIDs files each message of the dead-letter queue under the ID of the entry with its checksum. A message
// without such an entry gets its full ID if an entry has its plain one.
func useListedIDs(queued queuedMessages, entries []status.Failure) queuedMessages {
	listedAs := map[status.FailureID]status.FailureID{}
	taken := map[status.FailureID]bool{}
	for _, e := range entries {
		if e.Checksum != 0 {
			listedAs[e.FullID()] = e.ID()
			taken[e.ID()] = true
		}
	}
	filed := make(queuedMessages, len(queued))
	for id, m := range queued {
		full := status.FailureIDOf(m.Key, m.Number).With(m.Checksum)
		if listed, found := listedAs[full]; found {
			id = listed
		} else if taken[id] {
			id = full
		}
		filed[id] = m
	}
	return filed
}
