package store

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17"
)

// Key identifies one unit of work that must take effect once. Two keys are the same
// only if all four parts are equal byte for byte; any bytes are allowed,
// including separators, NUL and invalid UTF-8.
type Key struct {
	Application string // normally the consumer group, or namespace%group
	Topic       string // the topic the message was first sent to
	Tag         string // may be empty
	ID          string // the business key

	digests [4]bool // the parts for which ParseKey had only a digest
}

// Validate returns an error for each required part that is missing. Its errors wrap [ErrInvalid].
func (k Key) Validate() error {
	if k.Application != "" && k.Topic != "" && k.ID != "" {
		return nil
	}
	var errs []error
	for _, part := range []struct{ name, value string }{
		{"Application", k.Application}, {"Topic", k.Topic}, {"ID", k.ID},
	} {
		if part.value == "" {
			errs = append(errs, fmt.Errorf("%w: Key.%s is empty", ErrInvalid, part.name))
		}
	}
	return errors.Join(errs...)
}

// runsSuffix is appended to the Application of the keys that count the runs of one message.
const runsSuffix = "#runs"

// OfMessage returns the key under which a guard counts the handler runs for a single message. Each message needs its
// own count, because several messages with the key k may fail. Topic and ID are unchanged.
func (k Key) OfMessage(message uint64) Key {
	k.Application += runsSuffix
	k.Tag = fmt.Sprintf("%s#%016x", k.Tag, message)
	return k
}

// OfDeadLetter returns the key under which a guard records that an ordered message is a dead letter. k.ID may be empty.
func (k Key) OfDeadLetter(message uint64) Key {
	k.ID += "#dead"
	return k.OfMessage(message)
}

// CountsRuns reports whether k was created by OfMessage or OfDeadLetter. Such keys are only for bookkeeping, and never
// reach a handler.
func (k Key) CountsRuns() bool { return strings.HasSuffix(k.Application, runsSuffix) }

// Bounded returns the key in its stored form, in which each part has at most 256 bytes. Different keys stay different.
// A part over 255 bytes becomes "~" followed by its SHA-256 in hex. A part that starts with "~" gets a second "~", so
// that it cannot be mistaken for a digest. Do not call Bounded on a key that is already bounded.
func (k Key) Bounded() Key {
	return Key{
		Application: boundPart(k.Application, k.digests[0]),
		Topic:       boundPart(k.Topic, k.digests[1]),
		Tag:         boundPart(k.Tag, k.digests[2]),
		ID:          boundPart(k.ID, k.digests[3]),
	}
}

func boundPart(part string, digest bool) string {
	switch {
	case digest:
		return part
	case len(part) > settings.MaxPart:
		sum := sha256.Sum256([]byte(part))
		return "~" + hex.EncodeToString(sum[:])
	case part != "" && part[0] == '~':
		return "~" + part
	}
	return part
}

// Unbounded reverses [Key.Bounded], for stores that display their keys. A digest is left unchanged, because the
// original part cannot be restored; in that case hashed is true.
func (k Key) Unbounded() (restored Key, hashed bool) {
	for _, part := range []*string{&k.Application, &k.Topic, &k.Tag, &k.ID} {
		switch {
		case strings.HasPrefix(*part, "~~"):
			*part = (*part)[1:]
		case strings.HasPrefix(*part, "~"):
			hashed = true
		}
	}
	return k, hashed
}

// String returns the key as application:topic:tag:id, the form that logs, tools
// and some stores use. Different keys produce different strings, as with [Key.Bounded].
// ASCII letters and digits, the characters -_.,/@+~ and the printable non-ASCII characters of Unicode 17 are left
// unchanged. All others are escaped as %XX, so that the name has exactly three colons and needs no quoting in a shell
// or a log.
func (k Key) String() string { return string(k.AppendName(nil)) }

// AppendName appends [Key.String] to dst and returns the extended buffer. It
// allocates only when dst is too small or a part is over 255 bytes.
func (k Key) AppendName(dst []byte) []byte {
	dst = appendPart(dst, k.Application, k.digests[0])
	dst = append(dst, ':')
	dst = appendPart(dst, k.Topic, k.digests[1])
	dst = append(dst, ':')
	dst = appendPart(dst, k.Tag, k.digests[2])
	dst = append(dst, ':')
	return appendPart(dst, k.ID, k.digests[3])
}

func appendPart(dst []byte, part string, digest bool) []byte {
	const digits = "0123456789ABCDEF"
	part = boundPart(part, digest)
	i := 0
	copied := 0
	for i < len(part) && unescaped[part[i]] { // fast path: most parts need no escaping
		i++
	}
	for i < len(part) {
		size := 1
		if part[i] >= utf8.RuneSelf {
			var printable bool
			size, printable = unicode17.PrintableSize(part[i:])
			if printable {
				i += size
				continue
			}
		} else if unescaped[part[i]] {
			i++
			continue
		}
		dst = append(dst, part[copied:i]...)
		for ; size > 0; size-- {
			dst = append(dst, '%', digits[part[i]>>4], digits[part[i]&15])
			i++
		}
		copied = i
	}
	return append(dst, part[copied:]...)
}

// unescaped is the set of ASCII characters that [Key.String] does not escape.
var unescaped = func() (set [256]bool) {
	for _, c := range "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.,/@+~" {
		set[c] = true
	}
	return set
}()
