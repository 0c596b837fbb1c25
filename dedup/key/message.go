// Package key extracts a message's business key, such as its order number. Listeners use the key to recognize
// duplicates. Create an [Extractor] with [JSON], [Keys], [Property] or [Body], or with [Func] for a custom function.
// Use [Topic] to set the key and policy per topic.
package key

// Message holds the fields that a key can be built from. The listener fills it in.
type Message struct {
	Topic string
	Tag   string // the RocketMQ tag
	Keys  string // RocketMQ's KEYS, set by the producer with WithKeys, or the Kafka record's key
	ID    string // the message ID assigned by the producer's client; "" for Kafka
	Body  []byte

	// WholeKeys is true if spaces in Keys are part of the key rather than separators.
	WholeKeys bool

	// AllowMissing tells a [Template] to treat missing values as empty. Listeners set it for a
	// fingerprint, never for a key.
	AllowMissing bool

	// Source provides the message's properties or Kafka headers. Package listener sets it to the *primitive.MessageExt,
	// and package kafkalistener to its Record.
	Source interface{ GetProperty(name string) string }

	allowComposite bool // JSON accepts an array or object; see ExtractFingerprint
}

// Property returns the named message property, or "" if there is none.
func (m *Message) Property(name string) string {
	if m.Source == nil {
		return ""
	}
	return m.Source.GetProperty(name)
}
