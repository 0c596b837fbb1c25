package rocketmq

import (
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

// permissions lists the topics and groups that an account may consume. "*" stands for the name of a driver.
type permissions struct{ name, topics, groups string }

var (
	minPermissions  = permissions{"consumer", "*,*-mails", "*"}
	withDeadLetters = permissions{"operator", "*,*-mails,%DLQ%*", "*"}
	withToolsGroup  = permissions{"operator", "*,%DLQ%*", "*,TOOLS_CONSUMER"}
	withoutTopic    = permissions{"no-topic", "other", "*"}
	withoutGroup    = permissions{"no-group", "*", "other"}
)

// account returns the credentials of an account with these permissions. The accounts of RocketMQ 4.9 are fixed, in
// scripts/services/plain_acl.yml, and may consume every name.
func (d *driver) account(r permissions) primitive.Credentials {
	if d.on == v4 {
		return primitive.Credentials{AccessKey: r.name, SecretKey: rmqcluster.SecretKey}
	}
	return d.Account(r.name, r.topics, r.groups)
}
