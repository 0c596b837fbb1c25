package listener

import (
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/notice"
)

// notices says once for each topic what would otherwise go unnoticed, such as that
// its messages are not recognised by the key somebody had in mind.
type notices struct{ said notice.Set }

func (s *notices) warn(log *slog.Logger, text string, it *item, group string) {
	if topic := it.delivery.Key.Topic; s.said.First(text, topic) {
		log.Warn("dedup: "+text, "consumerGroup", group, "topic", topic, "msgId", it.msg.MsgId)
	}
}

// fail tells that messages are sent back because of err.
func (s *notices) fail(log *slog.Logger, err error, it *item, group string) {
	if topic := it.delivery.Key.Topic; s.said.First(err.Error(), topic) {
		log.Error("dedup: every message will be sent back", "consumerGroup", group, "topic", topic, "error", err)
	}
}
