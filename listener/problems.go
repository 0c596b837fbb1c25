package listener

import (
	"context"
	"errors"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/remoting"
)

// problem is a reason why a consumer cannot get messages. The same text is the error of Start, a line in the
// log of a running consumer, and a finding of dedupctl doctor.
type problem struct {
	admin.Finding
	cause error // nil if no request has failed
}

func newProblem(cause error, check, why, fix, format string, args ...any) *problem {
	return &problem{admin.Found(check, format, args...).If(true, admin.Problem, why, fix), cause}
}

func (p *problem) Error() string { return p.What + ": " + p.Fix }
func (p *problem) Unwrap() error { return p.cause }

const (
	noMessages = "consumers get none of its messages"
	fixAccount = "check the access key and the secret key, and give the account the rights in docs/brokers.md"
)

// routeProblems returns what is wrong with the route of a topic, given the masters that were known before and
// the result of queueSets. A topic also seems not to exist while all its masters are down.
func (g groupAdmin) routeProblems(
	ctx context.Context, topic string, masters map[string]string, listed []queueSet, err error,
) (all []*problem) {
	if err == nil || missing(err) {
		all = g.vanished(ctx, topic, masters, listed)
	}
	if err != nil && len(all) == 0 {
		all = append(all, routeProblem(topic, err))
	}
	return all
}

// routeProblem explains why the name servers gave no route for a topic.
func routeProblem(topic string, err error) *problem {
	switch {
	case missing(err):
		return newProblem(err, "topic", noMessages,
			"create it with mqadmin updateTopic, in the RocketMQ dashboard or by listener.CreateTopic",
			"the topic %s does not exist", topic)
	case refused(err):
		return newProblem(err, "topic", noMessages, fixAccount, "the route of %s is refused: %v", topic, err)
	}
	return newProblem(err, "topic", "consumers cannot find their brokers", "check the addresses of the name servers",
		"no route for %s: %v", topic, err)
}

// brokerProblem explains why a request about some queues has failed.
func (g groupAdmin) brokerProblem(s queueSet, err error) *problem {
	switch {
	case answered(err, remoting.GroupNotExist):
		return newProblem(err, "group", noMessages, "create it with mqadmin updateSubGroup or in the console",
			"the consumer group %s does not exist on %s", g.group, s.broker)
	case missing(err):
		return newProblem(err, "topic", noMessages, "create it there, or delete its route with mqadmin deleteTopic",
			"the topic %s does not exist on %s", s.topic, s.broker)
	case refused(err):
		return newProblem(err, "rights", noMessages, fixAccount,
			"%s refuses to let %s read %s: %v", s.broker, g.group, s.topic, err)
	}
	return newProblem(err, "broker", "its messages of "+s.topic+" wait, or cannot be acknowledged",
		"check its process and the network", "the master of %s does not answer: %v", s.broker, err)
}

// emptyQueues is how many empty queues in a row end the search for queues that a topic has lost.
const emptyQueues = 8

// check returns the reason why the group cannot read all messages of some queues, or nil.
func (g groupAdmin) check(ctx context.Context, s queueSet) *problem {
	if !s.readable {
		s.read = 0
	} else if err := g.checkPull(ctx, s); err != nil {
		return g.brokerProblem(s, err)
	}
	var unread int64
	var queues []string
	for id, last := s.read, max(s.read, s.write)+emptyQueues; id < last; id++ {
		p, found, err := g.position(ctx, s, id)
		if refused(err) {
			break // the broker tells nothing about queues that the topic does not have
		}
		if err != nil {
			return g.brokerProblem(s, err)
		}
		if p.End > 0 {
			last = max(last, id+1+emptyQueues)
		}
		if n := p.End - max(p.Offset, p.Oldest); n > 0 && (found || id < s.write) {
			unread, queues = unread+n, append(queues, p.Queue)
		}
	}
	if unread == 0 {
		return nil
	}
	return newProblem(nil, "topic", "they are lost when retention removes them",
		"raise readQueueNums, or allow reading, with mqadmin updateTopic until they are consumed",
		"%d messages of %s are in queues that consumers may not read: %s", unread, s.topic, strings.Join(queues, ", "))
}

// refused reports whether a server has answered with an error, as opposed to not answering.
func refused(err error) bool {
	_, ok := errors.AsType[*remoting.CodeError](err)
	return ok
}

// unlessRefused drops the refusal of a request that a consumer can do without.
func unlessRefused(err error) error {
	if refused(err) {
		return nil
	}
	return err
}

func missing(err error) bool { return answered(err, remoting.TopicNotExist) }

func answered(err error, code int) bool {
	answer, ok := errors.AsType[*remoting.CodeError](err)
	return ok && answer.Code == code
}
