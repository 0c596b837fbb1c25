package listener

import "github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"

// Settings is for the packages txmsg and rmqadmin. Applications do not need it, and its result may change.
func (l *DedupConcurrentListener) Settings() rmq.Settings {
	s := rmq.Settings{
		Group: l.group, Namespace: l.options.Namespace, Application: l.options.Application,
		Store: l.records, Log: l.log, Health: l.health,
	}
	for _, t := range l.options.Topics {
		s.Topics = append(s.Topics, t.Name)
	}
	return s
}
