package contract

import "strings"

// GroupError is the result of inspect.Broker.CheckGroup if no member of a consumer group would receive a replayed
// message. The web UI translates it by its Reason.
type GroupError struct {
	Reason       string // one of the constants below
	Group, Topic string
}

// The values of GroupError.Reason. In each, $1 stands for the group and $2 for the topic.
const (
	NoMembers     = "the group $1 has no members: start a consumer"
	NotSubscribed = "no member of $1 subscribes to $2: start a consumer that does"
	NoHeartbeat   = "no running consumer in $1 subscribes to $2: start one"
	PullConsumers = "the members of $1 are pull consumers, which do not read its retry topic: " +
		"resend the message instead"
	RetryTopicUnread = "no member of $1 reads $2: check kafka.retry_topic; if the consumers use another client, " +
		"publish the record again"
)

func (e GroupError) Error() string {
	return strings.NewReplacer("$1", e.Group, "$2", e.Topic).Replace(e.Reason)
}
