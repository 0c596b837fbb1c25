package consumer

import (
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/tracker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// keyedByID reports whether a delivery's key is built from its message's ID or position, rather than a business key.
func (r *Rules[M]) keyedByID(d *dedup.Delivery, m *Message) bool {
	id, _ := r.broker.DefaultKey.Extract(&m.Fields) // After an error, id is "".
	return id != "" && strings.Contains(d.Key.ID, id)
}

// fillChecksumFingerprint makes a message's checksum its fingerprint if its key is its ID. Another message with that ID
// is then a conflict, and is not silently skipped.
func (r *Rules[M]) fillChecksumFingerprint(d *dedup.Delivery, m *Message) {
	if !r.broker.ReusesIDs || r.Options.withJava || !r.keyedByID(d, m) {
		return
	}
	if checksum := tracker.ChecksumOf(m.Properties); checksum != 0 {
		d.Fingerprint = dedup.Fingerprint(settings.ChecksumFingerprint(checksum))
	}
}

// CloseOriginal dismisses the dead letter with the given message number, because a copy of it has finished. It has no
// effect unless both have the same checksum. A copy with a business key needs no such help, because it has the key of
// its dead letter. CloseOriginal may wait for the store.
func (c *Consumer[M]) CloseOriginal(it *Item[M], number uint64) {
	checksum := tracker.ChecksumOf(it.message.Properties)
	if checksum != 0 && c.Rules.keyedByID(&it.Delivery, &it.message) {
		id := status.FailureIDOf(it.Delivery.Key, number).With(checksum)
		c.tracker.Replaced(id, "it was published again as "+it.Delivery.Key.ID)
	}
}
