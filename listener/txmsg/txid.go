package txmsg

import (
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// txID identifies a database transaction by the key that it marks as done and the owner ID that it writes into the
// key's record. Every half message carries one, so that a check-back can look up whether it was committed.
type txID struct {
	key   store.Key
	owner store.Owner
}

// maxTxIDBytes limits an encoded transaction ID, because all properties together must fit into 32 KB.
const maxTxIDBytes = 24 << 10

// encoding encodes the parts of a transaction ID. Its output has no dots or RocketMQ property separators.
var encoding = base64.RawURLEncoding.Strict()

func (id txID) String() string {
	var b strings.Builder
	for _, part := range [...]string{id.key.Application, id.key.Topic, id.key.Tag, id.key.ID} {
		b.WriteString(encoding.EncodeToString([]byte(part)))
		b.WriteByte('.')
	}
	b.WriteString(id.owner.String())
	return b.String()
}

// label returns copies of the messages with the transaction ID and, unless it is empty, checkCount. The originals are
// not sent, because the client writes a message ID and other properties into a message, and the handler may return the
// same one again. A copy loses a message ID that an earlier one has, so that the client generates a new one: both
// check-backs and the default key would take such messages for duplicates.
func (id txID) label(messages []*primitive.Message, checkCount string) ([]*primitive.Message, error) {
	text := id.String()
	if len(text) > maxTxIDBytes {
		return nil, fmt.Errorf("the key is %d bytes, too long for a message property: use a shorter key", len(id.key.ID))
	}
	labeled := make([]*primitive.Message, len(messages))
	seen := map[string]bool{}
	for i, m := range messages {
		c := primitive.NewMessage(m.Topic, m.Body)
		c.Flag = m.Flag
		c.Queue = m.Queue
		c.WithProperties(m.GetProperties())
		msgID := c.GetProperty(primitive.PropertyUniqueClientMessageIdKeyIndex)
		if seen[msgID] {
			c.RemoveProperty(primitive.PropertyUniqueClientMessageIdKeyIndex)
		}
		seen[msgID] = true
		c.WithProperty(rmq.TxProperty, text)
		c.WithProperty(primitive.PropertyTranscationCheckTimes, checkCount)
		if size := len(c.MarshallProperties()); size > rmq.MaxPropertyBytes { // the broker adds more at the commit
			return nil, fmt.Errorf("message for topic %s: properties total %d bytes including the key, "+
				"but the limit is %d: move some properties into the body", m.Topic, size, rmq.MaxPropertyBytes)
		}
		labeled[i] = c
	}
	return labeled, nil
}

func parseTxID(text string) (id txID, err error) {
	if text == "" {
		return txID{}, fmt.Errorf("the message has no %s property, so it was not sent by a Publisher", rmq.TxProperty)
	}
	parts := strings.Split(text, ".")
	if len(text) > maxTxIDBytes || len(parts) != 5 {
		return txID{}, fmt.Errorf("the message's %s property was not written by a Publisher", rmq.TxProperty)
	}
	for i, field := range []*string{&id.key.Application, &id.key.Topic, &id.key.Tag, &id.key.ID} {
		part, err := encoding.DecodeString(parts[i])
		if err != nil {
			return txID{}, fmt.Errorf("invalid %s property: %w", rmq.TxProperty, err)
		}
		*field = string(part)
	}
	id.owner, err = store.ParseOwner(parts[4])
	if err == nil {
		err = id.key.Validate()
	}
	if err != nil {
		return txID{}, fmt.Errorf("invalid %s property: %w", rmq.TxProperty, err)
	}
	return id, nil
}
