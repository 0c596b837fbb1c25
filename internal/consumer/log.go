package consumer

import "sync"

// maxLogged bounds the memory of a onceSet, because the names of topics come from outside.
const maxLogged = 1000

// onceSet remembers which texts were logged for which topic, so that none is repeated for every message.
type onceSet struct {
	entries sync.Map // of logEntry
	mu      sync.Mutex
	size    int // guarded by mu
}

type logEntry struct{ text, topic string }

// first reports whether the text is new for this topic. After maxLogged new ones it always returns false.
func (s *onceSet) first(text, topic string) bool {
	e := logEntry{text, topic}
	if _, known := s.entries.Load(e); known {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.size >= maxLogged {
		return false
	}
	_, known := s.entries.LoadOrStore(e, true)
	if !known {
		s.size++
	}
	return !known
}

func (c *Consumer[M]) warnOnce(m *Message, text string) {
	if c.logged.first(text, m.Topic) {
		c.Log.Warn("dedup: "+text, "consumerGroup", c.options.Group, "topic", m.Topic, "msgId", c.messageID(m))
	}
}

// Refuse makes Process defer all items with err, and logs that once for each topic. Use it for a mistake in the
// consumer's set-up.
func (c *Consumer[M]) Refuse(items []*Item[M], err error) {
	for _, it := range items {
		it.Delivery.Err = err
		if topic := it.message.Topic; c.logged.first(err.Error(), topic) {
			c.Log.Error("dedup: every message will be sent back",
				"consumerGroup", c.options.Group, "topic", topic, "error", err)
		}
	}
}
