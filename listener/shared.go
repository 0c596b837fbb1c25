package listener

import "github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"

// Settings is for the packages txmsg and rmqadmin. Applications do not need it, and its result may change.
func (l *base) Settings() rmq.Settings {
	s := rmq.Settings{
		Group: l.group, Namespace: l.options.Namespace, Application: l.core.Options.Application,
		Orderly: l.options.orderly, Store: l.store, Log: l.core.Log, Health: l.core.Health,
	}
	for _, t := range l.options.Topics {
		s.Topics = append(s.Topics, t.Name)
	}
	return s
}
