package store

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
)

// Owner is an owner ID: it names one delivery attempt. It has eight bytes that no other attempt has, then eight that
// name the message, or zeros. Make a new one for every attempt. Use it again only to repeat a call, and never after a
// release. The zero Owner is refused everywhere.
type Owner [16]byte

// messageOffset is where the second half of an owner ID begins, which identifies the message.
const messageOffset = 8

// NewOwner makes an owner ID from the operating system's random source.
func NewOwner() Owner {
	var t Owner
	rand.Read(t[:messageOffset]) // never fails since Go 1.24: it aborts the program instead
	t[nodeBytes] &^= deadBit | txBit
	return t
}

// nodeBytes is the length of the prefix that all owner IDs of one guard share.
const nodeBytes = 3

// Plus returns the nth owner ID after t. The first 2³⁸ of them differ, and all have the Node of t. This is much
// cheaper than NewOwner.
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

// AsDead returns t with a mark for tools: a retrying record with such an owner ID belongs to a dead letter. Stores
// treat it like any other owner ID, so the mark keeps no message from running.
func (t Owner) AsDead() Owner {
	t[nodeBytes] |= deadBit
	return t
}

// IsDead reports whether t is from [Owner.AsDead].
func (t Owner) IsDead() bool { return t[nodeBytes]&deadBit != 0 }

// AsTx returns t with a mark for tools: the record belongs to a transaction handler, so its count of attempts leaves
// out those that were rolled back. Stores treat it like any other owner ID.
func (t Owner) AsTx() Owner {
	t[nodeBytes] |= txBit
	return t
}

// IsTx reports whether t is from [Owner.AsTx].
func (t Owner) IsTx() bool { return t[nodeBytes]&txBit != 0 }

// Node returns the six hex digits that all owner IDs of one guard share. Tools find the guard's process by them.
func (t Owner) Node() string { return hex.EncodeToString(t[:nodeBytes]) }

// Message returns the number that was given to [Owner.For].
func (t Owner) Message() uint64 { return binary.BigEndian.Uint64(t[messageOffset:]) }

// For returns t with the name of its message: a number that all deliveries of one
// message share and no other message has, such as a hash of its ID. 0 names none.
func (t Owner) For(message uint64) Owner {
	binary.BigEndian.PutUint64(t[messageOffset:], message)
	return t
}

// Blocks reports whether a key that t has dead-lettered is refused to other, too. This is so if both name the same
// message, or if t names none.
func (t Owner) Blocks(other Owner) bool {
	return [8]byte(t[messageOffset:]) == [8]byte{} || [8]byte(t[messageOffset:]) == [8]byte(other[messageOffset:])
}

// IsZero reports whether t is the zero Owner, which no call accepts.
func (t Owner) IsZero() bool { return t == Owner{} }

// String is the wire form: 32 lower-case hex digits.
func (t Owner) String() string { return hex.EncodeToString(t[:]) }

// ParseOwner reads the result of [Owner.String]. It refuses everything else, also upper-case digits and the zero
// Owner.
func ParseOwner(s string) (Owner, error) {
	var t Owner
	if len(s) != 2*len(t) {
		return Owner{}, fmt.Errorf("store: owner ID: %d characters, want %d hex digits", len(s), 2*len(t))
	}
	if _, err := hex.Decode(t[:], []byte(s)); err != nil || t.String() != s || t.IsZero() {
		return Owner{}, fmt.Errorf("store: owner ID: not 32 lower-case hex digits, or zero")
	}
	return t, nil
}
