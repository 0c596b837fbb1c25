package target

import (
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/saved"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestAnUnsetIDOfAKeyFunctionGetsTheListedFingerprint(t *testing.T) {
	for id, want := range map[string]store.Fingerprint{"0": 7, "00000000-0000": 7, "A1": 0} {
		m := inspect.Message{Key: store.Key{Application: "billing", Topic: "orders", ID: "placeholder"}, Number: 1}
		listed := messageKey{key: m.Key, fingerprint: 7}
		listed.key.ID = id
		b := listedBroker{
			listed: map[status.FailureID]messageKey{status.FailureIDOf(m.Key, m.Number): listed},
			read:   time.Now().Add(time.Hour),
		}
		err := b.correct(t.Context(), &m, saved.Functions{Key: true})
		if err != nil || m.Key.ID != id || m.Fingerprint != want {
			t.Errorf("got the ID %s with fingerprint %v and %v, want %s with %v", m.Key.ID, m.Fingerprint, err, id, want)
		}
	}
}
