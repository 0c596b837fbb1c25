package key

import (
	"fmt"
	"strings"
)

// Missing determines what happens to a message that has no business key. With the zero value, the message is retried
// without calling the handler, so that a typo in the key cannot cause work to be repeated or lost.
//
// If the [Extractor] returns an error, the handler is never called. The message is dead-lettered immediately with
// MissingDeadLetter, and retried otherwise. To avoid blocking an ordered queue, an error from a built-in extractor
// dead-letters the message there, unless MissingRetry is set. A custom function can override this per error; see
// [Func].
//
// In package kafkalistener, the zero value has one exception. A tombstone (a record with a nil value) is processed
// under the default key if the extractor finds no key in it, or fails with an ordinary error.
//
// In shadow mode every message is processed.
type Missing uint8

const (
	// MissingRun processes the message under the listener's default key. A message that the producer resends is processed
	// again, so a typo in the key turns deduplication off. A warning is logged once for each topic. Choose it for messages
	// that never have a key.
	MissingRun Missing = iota + 1
	// MissingRetry retries the message, which goes to the dead-letter queue after its last retry. An ordered queue is
	// blocked meanwhile. MissingRetry differs from the zero value only for tombstones and the extractor's errors.
	MissingRetry
	// MissingDeadLetter sends the message to the dead-letter queue immediately and logs an error. The message does not
	// block later ones, but a typo in the key turns every message into a dead letter.
	MissingDeadLetter
)

var missingNames = [...]string{"", "run", "retry", "dead_letter"}

// String returns the name used in configuration files, which is "" for the zero value.
func (m Missing) String() string {
	if int(m) < len(missingNames) {
		return missingNames[m]
	}
	return fmt.Sprintf("Missing(%d)", uint8(m))
}

// ParseMissing is the inverse of [Missing.String]. It ignores letter case.
func ParseMissing(name string) (Missing, error) {
	for m, known := range missingNames {
		if strings.EqualFold(name, known) {
			return Missing(m), nil
		}
	}
	return 0, fmt.Errorf("missing key %q: must be retry, dead_letter or run", name)
}
