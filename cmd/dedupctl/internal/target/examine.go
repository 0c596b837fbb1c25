package target

import (
	"cmp"
	"errors"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/broker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/saved"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/storeadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/toolconfig"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/consumers"
)

// Examine returns the findings of "dedupctl doctor" about the consumers' settings and the configuration file.
func (s *Session) Examine() []diag.Finding { return append(s.checkSettings(), s.checkFile()...) }

// checkSettings reports which consumer settings the tool is missing, and where the file differs from them.
func (s *Session) checkSettings() (all []diag.Finding) {
	const check = "settings"
	add := func(err error, level, why, fix string) {
		if err != nil {
			all = append(all, diag.Found(check, "%s", catalog.Tool.Text(err)).If(true, level, why, fix))
		}
	}
	const rejected = "commands that change records are rejected"
	const asItSays = "follow the advice above"
	add(s.Known.Contradiction, diag.Problem, rejected, asItSays)
	add(s.Known.Doubt(), diag.Unknown, "results may be incomplete, and "+rejected, asItSays)
	add(s.Known.MissingCache, diag.Unknown, "the cache is not checked, and "+rejected, asItSays)
	for _, d := range s.Known.Differences {
		effect := "dedupctl uses the consumers' value"
		if d.Key == consumers.RetentionKey {
			effect = "mark-done uses the longer value, and the replay checks use the shorter one"
		}
		add(d.Describe(s.query.Expected.Source, catalog.Consumers), diag.Warning, effect,
			"restart the consumers if they should use the new value; otherwise remove it")
	}
	switch err := s.WhyNoBroker(); {
	case errors.Is(err, errNoBroker):
		add(err, diag.Unknown, "the broker is not checked, and replay does not work",
			"nothing, if your consumer uses another client; otherwise "+toolconfig.AddBroker)
	case s.OtherClient:
		add(errors.New("the consumers use another client, through package anylistener"), diag.Note,
			"the broker is not checked", "watch the lag with the broker's own tools")
	case s.Learned && s.Unread == nil && s.Known.Doubt() == nil:
		add(err, diag.Unknown, "the broker is not checked", "use package admin inside your service")
	}
	if s.Learned && len(all) == 0 {
		all = append(all, diag.Passed(check, "taken from the consumers of %s", s.Config.Group()))
	}
	return all
}

// checkFile checks a file as a consumer would. A file without topics only provides server addresses, and the gRPC
// listener does not read a file.
func (s *Session) checkFile() (all []diag.Finding) {
	const check = "configuration"
	list := func(problems config.Problems, level string, why string) {
		fix := "correct the setting"
		if file := s.connection.File; file != "" {
			fix += ", then run dedupctl config validate " + printable.ShellWord(file)
		}
		for _, p := range problems {
			all = append(all, diag.Found(check, "%v", p).If(true, level, why, fix))
		}
	}
	c, _ := saved.ReplaceCustom(s.given)                 // No key is computed here.
	c.Store.MySQL = storeadmin.FirstShard(c.Store.MySQL) // Consumers open their shards in Go.
	list(slices.Concat(s.Unread, storeadmin.Validate(c)), diag.Problem, "consumers will fail to start")
	if s.Unread != nil || s.connection.File == "" || s.OverGRPC || (len(c.Topics) == 0 && s.Learned) {
		return all
	}
	if !toolconfig.NamesBroker(c) || len(c.Topics) == 0 {
		level := diag.Problem
		if c.Group() == "" { // the file was checked by RocketMQ's rules, but the consumer may use Kafka
			level = diag.Warning
		}
		others, _ := broker.CheckListener(withAnyBroker(c))
		list(others, level, "consumers would reject this setting")
		return all
	}
	problems, warnings := broker.CheckListener(c)
	if problems != nil {
		list(problems, diag.Problem, "consumers will fail to start")
		return all
	}
	all = append(all, diag.Passed(check, "lease, retention and retries are consistent in this file"))
	list(append(c.Warnings(), warnings...), diag.Warning, "consumers start, but may not do what you expect")
	return all
}

// withAnyBroker fills in the settings that a listener requires, but a file without a broker may leave out.
func withAnyBroker(c config.Config) config.Config {
	const name = "any"
	if c.UsesKafka() {
		c.Kafka.Brokers = []string{"127.0.0.1:9092"}
	} else {
		c.RocketMQ.NameServers = []string{"127.0.0.1:9876"}
		c.RocketMQ.Group = cmp.Or(c.RocketMQ.Group, name)
	}
	c.Application = cmp.Or(c.Application, name)
	if len(c.Topics) == 0 {
		c.Topics = []config.Topic{{Name: name, Key: "keys"}}
	}
	return c
}
