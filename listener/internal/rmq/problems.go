package rmq

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/printable"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
)

// Problem is a reason why a consumer cannot receive messages. The same text is used for the error from Start, a running
// consumer's log, and dedupctl doctor findings.
type Problem struct {
	diag.Finding
	Cause error // nil if no request failed
}

func newProblem(cause error, check, why, fix, format string, args ...any) *Problem {
	return &Problem{diag.Found(check, format, args...).If(true, diag.Problem, why, fix), cause}
}

func (p *Problem) Error() string { return p.What + ": " + p.Fix }
func (p *Problem) Unwrap() error { return p.Cause }

const (
	noMessages = "consumers cannot receive messages"
	fixAccount = "check the access key and secret key, " +
		"and grant the account the permissions listed in docs/rocketmq.md#permissions"
)

// RouteProblems explains what is wrong with a topic's route, given the previously known masters and the
// results of QueueSets. It distinguishes a deleted topic from one whose masters are all down, which looks the same.
func (g GroupClient) RouteProblems(
	ctx context.Context, topic string, masters map[string]string, listed []QueueSet, err error,
) (all []*Problem) {
	if err == nil || IsTopicMissing(err) {
		all = g.UnlistedMasters(ctx, topic, masters, listed)
	}
	if err != nil && len(all) == 0 {
		all = append(all, routeProblem(topic, err))
	}
	return all
}

// routeProblem explains why the name servers returned no route for a topic.
func routeProblem(topic string, err error) *Problem {
	switch {
	case IsTopicMissing(err):
		return newProblem(err, "topic", noMessages,
			"create it with mqadmin updateTopic, in the RocketMQ dashboard or with rmqadmin.CreateTopic",
			"the topic %s does not exist", topic)
	case IsRejected(err):
		return newProblem(err, "topic", noMessages, fixAccount, "the route lookup for %s was rejected: %v", topic, err)
	}
	const why = "consumers cannot find their brokers"
	if what, fix := diag.Unreachable("the name server", err); what != "" {
		return newProblem(err, "topic", why, fix, "%s: %v", what, err)
	}
	return newProblem(err, "topic", why, "check the name server addresses", "no route for %s: %v", topic, err)
}

// BrokerProblem turns a broker request error into a problem with advice for operators.
func (g GroupClient) BrokerProblem(s QueueSet, err error) *Problem {
	switch {
	case HasCode(err, remoting.GroupNotExist):
		return newProblem(err, "group", noMessages, "create it with mqadmin updateSubGroup or in the console",
			"the consumer group %s does not exist on %s", g.Group, s.Broker)
	case IsTopicMissing(err):
		return newProblem(err, "topic", noMessages, "create it there, or delete its route with mqadmin deleteTopic",
			"the topic %s does not exist on %s", s.Topic, s.Broker)
	case isForbidden(err, "subscription group no permission"):
		return newProblem(err, "group", noMessages, "resume it with mqadmin updateSubGroup -s true or in the console",
			"the consumer group %s is paused on %s (consumeEnable=false)", g.Group, s.Broker)
	case isForbidden(err, "the broker["):
		return newProblem(err, "broker", noMessages, "set brokerPermission to 6 with mqadmin updateBrokerConfig",
			"%s does not allow reads", s.Broker)
	case IsRejected(err):
		return newProblem(err, "rights", noMessages, fixAccount,
			"%s does not allow %s to read %s: %v", s.Broker, g.Group, s.Topic, err)
	}
	return newProblem(err, "broker", "the broker's messages in "+s.Topic+" are delayed or cannot be acknowledged",
		"check the broker process and the network", "the master of %s is not responding: %v", s.Broker, err)
}

// emptyQueues is how many empty queues in a row end the search for messages stranded by a lowered readQueueNums.
const emptyQueues = 8

// CheckAccess returns a problem if the group is not allowed to pull from readable queues. For the retry topic it
// includes CheckRetryQueues. Otherwise it returns nil.
func (g GroupClient) CheckAccess(ctx context.Context, s QueueSet) *Problem {
	if s.Readable {
		if err := g.checkPull(ctx, s); err != nil {
			return g.BrokerProblem(s, err)
		}
	}
	if s.Topic == RetryPrefix+g.Group {
		return g.CheckRetryQueues(ctx, s)
	}
	return nil
}

// CheckQueues is like CheckAccess, but also returns a problem if unreadable queues contain unconsumed messages.
func (g GroupClient) CheckQueues(ctx context.Context, s QueueSet) *Problem {
	if !s.Readable {
		s.Read = 0
	}
	if p := g.CheckAccess(ctx, s); p != nil {
		return p
	}
	closed, err := g.ClosedQueues(ctx, s)
	if err != nil {
		return g.BrokerProblem(s, err)
	}
	return UnreadProblem(s, closed)
}

// ClosedQueues returns the queues beyond s.Read that still have messages. Brokers do not allow pulls from them. If the
// group has never had to read a queue, its offset is set to the queue's end.
func (g GroupClient) ClosedQueues(ctx context.Context, s QueueSet) (closed []health.Position, _ error) {
	for id, last := s.Read, max(s.Read, s.Write)+emptyQueues; id < last; id++ {
		end, err := g.offset(ctx, remoting.MaxOffset, s, id, nil)
		if err == nil && end == 0 {
			continue
		}
		p, found, err := g.Position(ctx, s, id)
		if IsRejected(err) {
			break // this broker rejects requests for queues beyond the topic's current count
		}
		if err != nil {
			return nil, err
		}
		if p.End > 0 {
			last = max(last, id+1+emptyQueues)
		}
		if !found && id >= s.Write && s.Topic != RetryPrefix+g.Group {
			p.Offset = p.End
		}
		if p.Oldest < p.End {
			closed = append(closed, p)
		}
	}
	return closed, nil
}

// UnreadProblem returns a problem if the group has not consumed all messages in the result of ClosedQueues.
func UnreadProblem(s QueueSet, closed []health.Position) *Problem {
	var unread int64
	var queues []string
	for _, p := range closed {
		if n := p.End - max(p.Offset, p.Oldest); n > 0 {
			unread += n
			queues = append(queues, p.Queue)
		}
	}
	if unread == 0 {
		return nil
	}
	return newProblem(nil, "topic", "these messages will be lost when retention removes them",
		"raise readQueueNums or allow reads with mqadmin updateTopic until the queues are drained",
		"%s has a backlog of %d in queues that consumers cannot read: %s", s.Topic, unread, strings.Join(queues, ", "))
}

// CheckRetryQueues returns a problem if the group's retryQueueNums causes the broker of s to discard retries. If s
// belongs to the retry topic, it also checks that the topic has that many queues.
func (g GroupClient) CheckRetryQueues(ctx context.Context, s QueueSet) *Problem {
	n, known := g.retryQueues(ctx, s)
	switch {
	case known && n <= 0 && !g.Orderly:
		return newProblem(nil, "group", "the broker discards every retry that a client asks for",
			"run mqadmin updateSubGroup -q 1", "the consumer group %s has retryQueueNums=%d on %s", g.Group, n, s.Broker)
	case known && n > s.Read && s.Topic == RetryPrefix+g.Group:
		return newProblem(nil, "group", "retries in the other queues are never delivered",
			fmt.Sprintf("run mqadmin updateTopic -t %s -r %d -w %[2]d", printable.ShellWord(s.Topic), n),
			"the consumer group %s has retryQueueNums=%d on %s, but the read queue count of %s is only %d",
			g.Group, n, s.Broker, s.Topic, s.Read)
	}
	return nil
}

// retryQueues returns the group's retryQueueNums on the broker of s. known is false if the server rejects the request.
func (g GroupClient) retryQueues(ctx context.Context, s QueueSet) (_ int, known bool) {
	body, err := once(g, "settings on "+s.Broker, func() ([]byte, error) { return g.groupSettings(ctx, s) })
	var group struct{ RetryQueueNums *int }
	if err != nil || json.Unmarshal(body, &group) != nil || group.RetryQueueNums == nil {
		return 0, false
	}
	return *group.RetryQueueNums, true
}

// groupSettings returns the group's settings on the broker of s as JSON. RocketMQ 4 can only list all groups. It must
// not get the request for a single group, because its older releases never respond to unrecognized requests.
func (g GroupClient) groupSettings(ctx context.Context, s QueueSet) ([]byte, error) {
	v4, err := g.isV4(ctx, s)
	if unlessRejected(err) != nil {
		return nil, err
	}
	fields := map[string]string{"group": g.Group}
	if !v4 {
		return g.Call(ctx, s.Master, remoting.GetGroup, fields)
	}
	body, err := g.Call(ctx, s.Master, remoting.GetAllGroups, fields)
	if err != nil {
		return nil, err
	}
	var all struct{ SubscriptionGroupTable map[string]json.RawMessage }
	err = json.Unmarshal(body, &all)
	return all.SubscriptionGroupTable[g.Group], err
}

// isForbidden reports whether a server has denied a request with this text. Its code alone does not say why.
func isForbidden(err error, text string) bool {
	return HasCode(err, remoting.NoPermission) && strings.Contains(err.Error(), text)
}

// IsRejected reports whether a server responded with an error, as opposed to not responding.
func IsRejected(err error) bool {
	_, ok := errors.AsType[*remoting.CodeError](err)
	return ok
}

// unlessRejected returns nil if a server rejected the request, and err otherwise. It is for optional requests.
func unlessRejected(err error) error {
	if IsRejected(err) {
		return nil
	}
	return err
}

// IsTopicMissing reports whether a server responded that the topic does not exist.
func IsTopicMissing(err error) bool { return HasCode(err, remoting.TopicNotExist) }

// HasCode reports whether a server responded with the given error code.
func HasCode(err error, code int) bool {
	response, ok := errors.AsType[*remoting.CodeError](err)
	return ok && response.Code == code
}
