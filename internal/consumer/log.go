package consumer

// maxLogged bounds the memory for remembering logged texts, because the names of topics come from outside.
const maxLogged = 1000

// firstTime reports whether a text has not been logged for this topic yet, so that it is not repeated for every
// message. After maxLogged texts it always returns false.
func (c *Consumer[M]) firstTime(text, topic string) bool {
	entry := [2]string{text, topic}
	if _, known := c.logged.Load(entry); known || c.loggedCount.Load() >= maxLogged {
		return false
	}
	_, known := c.logged.LoadOrStore(entry, true)
	return !known && c.loggedCount.Add(1) <= maxLogged
}

func (c *Consumer[M]) warnOnce(m *Message, text string) {
	if !m.preview && c.firstTime(text, m.Topic) {
		c.Log.Warn("dedup: "+text, "consumerGroup", c.Options.Group, "topic", m.Topic, "msgId", c.messageID(m))
	}
}

// Refuse makes Process defer all items with err, and logs that once for each topic. Use it for a mistake in the
// consumer's set-up.
func (c *Consumer[M]) Refuse(items []*Item[M], err error) {
	for _, it := range items {
		it.Delivery.Err = err
		if topic := it.message.Topic; c.firstTime(err.Error(), topic) {
			c.Log.Error("dedup: every message will be sent back",
				"consumerGroup", c.Options.Group, "topic", topic, "error", err)
		}
	}
}
