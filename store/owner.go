package store

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
)

// Owner is an owner ID that identifies one delivery attempt. The first eight bytes are unique to the attempt; the last
// eight identify the message, or are zero. Create a new Owner for every attempt. Reuse one only to retry a call, and
// never after a release. All calls reject the zero Owner.
type Owner [16]byte

// messageOffset is the offset of the second half of an owner ID, which identifies the message.
const messageOffset = 8

// NewOwner returns a new owner ID generated from the operating system's random source.
func NewOwner() Owner {
	var t Owner
	rand.Read(t[:messageOffset]) // never fails: it aborts the program instead
	t[nodeBytes] &^= deadBit | txBit
	return t
}

// nodeBytes is the length of the prefix that all owner IDs of one guard share.
const nodeBytes = 3

// Plus returns the nth owner ID after t, and is much cheaper than NewOwner. The first 2³⁸ IDs are distinct, and all
// share t's Node.
func (t Owner) Plus(n uint64) Owner {
	node := [nodeBytes]byte(t[:])
	binary.BigEndian.PutUint64(t[:], binary.BigEndian.Uint64(t[:])+n)
	copy(t[:], node[:])
	t[nodeBytes] &^= deadBit | txBit
	return t
}

// These flags in byte nodeBytes of an owner ID tell tools how to show a record.
const (
	deadBit = 0x80
	txBit   = 0x40
)

// AsDead returns t with the dead-letter flag set, so that tools show a retrying record with this owner ID as a dead
// letter. Stores ignore the flag, so it does not prevent any message from being processed.
func (t Owner) AsDead() Owner {
	t[nodeBytes] |= deadBit
	return t
}

// IsDead reports whether t was marked by [Owner.AsDead].
func (t Owner) IsDead() bool { return t[nodeBytes]&deadBit != 0 }

// AsTx returns t with the transaction flag set. The flag tells tools that the record belongs to a transaction handler,
// whose rolled-back attempts are not counted. Stores ignore the flag.
func (t Owner) AsTx() Owner {
	t[nodeBytes] |= txBit
	return t
}

// IsTx reports whether t was marked by [Owner.AsTx].
func (t Owner) IsTx() bool { return t[nodeBytes]&txBit != 0 }

// Node returns the six hex digits that all owner IDs of one guard share. Tools use them to find the guard's process.
func (t Owner) Node() string { return hex.EncodeToString(t[:nodeBytes]) }

// Message returns the number that was passed to [Owner.For].
func (t Owner) Message() uint64 { return binary.BigEndian.Uint64(t[messageOffset:]) }

// For returns a copy of t that identifies a message. The number must be unique to the message and the same for all its
// deliveries, such as a hash of its ID. Zero means no message.
func (t Owner) For(message uint64) Owner {
	binary.BigEndian.PutUint64(t[messageOffset:], message)
	return t
}

// Blocks reports whether a key that t dead-lettered is also closed to claims by other. This is true if both owner IDs
// identify the same message, or if t identifies no message.
func (t Owner) Blocks(other Owner) bool {
	return [8]byte(t[messageOffset:]) == [8]byte{} || [8]byte(t[messageOffset:]) == [8]byte(other[messageOffset:])
}

// IsZero reports whether t is the zero Owner, which no call accepts.
func (t Owner) IsZero() bool { return t == Owner{} }

// String returns the wire format: 32 lower-case hex digits.
func (t Owner) String() string { return hex.EncodeToString(t[:]) }

// ParseOwner parses the output of [Owner.String]. It rejects other input, such as upper-case digits or all zeros.
func ParseOwner(s string) (Owner, error) {
	var t Owner
	if len(s) != 2*len(t) {
		return Owner{}, fmt.Errorf("store: owner ID: got %d characters, expected %d hex digits", len(s), 2*len(t))
	}
	if _, err := hex.Decode(t[:], []byte(s)); err != nil || t.String() != s || t.IsZero() {
		return Owner{}, fmt.Errorf("store: owner ID: must be 32 lower-case hex digits and not all zeros")
	}
	return t, nil
}
