// Package grpcmsg identifies a message that a group consumes over RocketMQ's gRPC protocol. The listener and the tool
// must agree on that, and the tool does not import the listener's module.
//
// The protocol does not tell where a retry was first stored, so a message is identified by its ID and its body. The ID
// alone is not enough, because a remoting producer that reuses its message object sends different bodies under one ID.
package grpcmsg

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash/fnv"
)

// DefaultKey returns the key of a message that has no business key. Pass the ID that the producer's client has made,
// and the decompressed body.
func DefaultKey(id string, body []byte) string {
	hash := sha256.Sum256(body)
	return id + ":" + hex.EncodeToString(hash[:16])
}

// Number returns the number that all deliveries of a message share, for dedup.Delivery.Message. It takes the same
// arguments as [DefaultKey].
func Number(id string, body []byte) uint64 {
	hash := sha256.Sum256(body)
	idHash := fnv.New64a()
	_, _ = idHash.Write([]byte(id)) // It never fails.
	return idHash.Sum64() ^ binary.BigEndian.Uint64(hash[:])
}
