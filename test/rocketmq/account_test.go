package rocketmq

import (
	"fmt"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// rights are the topics and the groups that an account may consume. "*" stands for the name of a driver.
type rights struct{ name, topics, groups string }

var (
	leastRights     = rights{"consumer", "*", "*"}
	withDeadLetters = rights{"operator", "*,%DLQ%*", "*"}
	withToolsGroup  = rights{"operator", "*,%DLQ%*", "*,TOOLS_CONSUMER"}
	withoutTopic    = rights{"no-topic", "other", "*"}
	withoutGroup    = rights{"no-group", "*", "other"}
)

const secretKey = "a-secret-key"

// account returns the credentials of an account with these rights. The accounts of RocketMQ 4.9 are fixed, in
// scripts/services/plain_acl.yml, and may consume every name.
func (d *driver) account(r rights) primitive.Credentials {
	if d.on == v4 {
		return primitive.Credentials{AccessKey: r.name, SecretKey: secretKey}
	}
	const entry = `{"resource":"%s:%s","actions":["Sub","Get"],"decision":"Allow"}`
	user := d.name + "-" + r.name
	var entries []string
	for group := range strings.SplitSeq(r.groups, ",") {
		entries = append(entries, fmt.Sprintf(entry, "Group", group))
	}
	for topic := range strings.SplitSeq(r.topics, ",") {
		entries = append(entries, fmt.Sprintf(entry, "Topic", topic))
	}
	d.askAll(createUser, fields{"username": user},
		fmt.Sprintf(`{"username":%q,"password":%q,"userType":"Normal"}`, user, secretKey))
	d.askAll(createACL, fields{"subject": "User:" + user},
		fmt.Sprintf(`{"subject":"User:%s","policies":[{"policyType":"Custom","entries":[%s]}]}`,
			user, strings.ReplaceAll(strings.Join(entries, ","), "*", d.name)))
	return primitive.Credentials{AccessKey: user, SecretKey: secretKey}
}
