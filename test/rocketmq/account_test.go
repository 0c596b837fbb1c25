package rocketmq

import (
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

// rights are the topics and the groups that an account may consume. "*" stands for the name of a driver.
type rights struct{ name, topics, groups string }

var (
	leastRights     = rights{"consumer", "*,*-mails", "*"}
	withDeadLetters = rights{"operator", "*,%DLQ%*", "*"}
	withToolsGroup  = rights{"operator", "*,%DLQ%*", "*,TOOLS_CONSUMER"}
	withoutTopic    = rights{"no-topic", "other", "*"}
	withoutGroup    = rights{"no-group", "*", "other"}
)

// account returns the credentials of an account with these rights. The accounts of RocketMQ 4.9 are fixed, in
// scripts/services/plain_acl.yml, and may consume every name.
func (d *driver) account(r rights) primitive.Credentials {
	if d.on == v4 {
		return primitive.Credentials{AccessKey: r.name, SecretKey: rmqcluster.SecretKey}
	}
	return d.Account(r.name, r.topics, r.groups)
}
