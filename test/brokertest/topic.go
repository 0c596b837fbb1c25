package brokertest

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// topicScenarios create, resize, trim and delete the subscribed topic, and check that no message is skipped
// unreported. The names describe our own clients; Broker.UsersClient describes how the others differ.
func topicScenarios(b Broker) []scenario {
	all := []scenario{
		{name: "a topic grows under a consumer", short: true, run: growsUnderConsumer},
		{name: "a topic is missing at the start", short: true, run: missingAtStart},
		{name: "a topic is deleted under a consumer", run: deletedUnderConsumer},
	}
	if b.NoOffsets {
		return all
	}
	all = append(all, []scenario{
		{name: "a first start skips old messages, a restart skips none", short: true, trims: true, run: firstStart},
		{name: "concurrent first starts skip old messages", trims: true, run: concurrentFirstStarts},
		{name: "a topic grows and is trimmed while the group is down", short: true, trims: true, run: growsWhileDown},
		{name: "retention removes unread messages", short: true, trims: true, run: trimmedWhileDown},
		{name: "a topic is created again with fewer messages", short: true, run: recreatedUnderConsumer(20)},
		{name: "a topic is created again with more messages", short: true, run: recreatedUnderConsumer(50)},
		{name: "a topic is created again while the group is down", short: true, run: recreatedWhileDown},
		{name: "a member joins just after a topic was created again", short: true, run: joinAfterRecreation},
	}...)
	if !b.WaitsPastTheEnd {
		all = append(all, scenario{name: "an offset past the end does not rewind", short: true, run: pastTheEnd})
	}
	if !b.UsersClient {
		all = append(all, scenario{
			name: "reading a range reports what was deleted and changes nothing", short: true, trims: true, run: readRanges,
		})
	}
	if b.Shrinks {
		all = append(all, scenario{name: "a topic shrinks over unread messages", short: true, run: shrinks})
	}
	return all
}

// createOldTopic creates a topic with two queues, deletes its first messages as retention does, and then sends ten
// more.
func createOldTopic(f *Fixture) (old []string) {
	f.Create(Orders, 2)
	f.SendOrders("deleted", 4, 0, 1)
	f.Trim(Orders)
	return f.SendOrders("old", 10, 0, 1)
}

// awaitOld checks the messages that were sent before the first start. Our clients skip them; a user's client runs them.
func awaitOld(f *Fixture, old []string) {
	f.Helper()
	runs := 0
	if f.usersClient {
		runs = 1
	}
	f.AwaitRuns(runs, old...)
}

// awaitTopicError waits until the listener logs an error about its topic. With a user's client it does nothing.
func awaitTopicError(f *Fixture, text string) {
	f.Helper()
	if !f.usersClient {
		f.AwaitLog("level=ERROR", f.Driver.Name(Orders), text)
	}
}

// awaitProblems waits until c counts n problems at the broker. With a user's client it does nothing.
func awaitProblems(f *Fixture, c Consumer, n float64) {
	f.Helper()
	if !f.usersClient {
		f.AwaitGauge(c, "broker_problems", n)
	}
}

func firstStart(f *Fixture) {
	old := createOldTopic(f)
	f.Must(f.Consume().Stop())
	waiting := f.SendOrders("waiting", 10, 0, 1)
	f.Consume()
	f.AwaitRuns(1, waiting...)
	awaitOld(f, old)
	f.WantNoReset()
}

func concurrentFirstStarts(f *Fixture) {
	old := createOldTopic(f)
	var starts sync.WaitGroup
	errs := make([]error, 3)
	for i := range errs {
		starts.Go(func() { _, errs[i] = f.TryConsume() })
	}
	starts.Wait()
	f.Must(errors.Join(errs...))
	f.AwaitRuns(1, f.SendOrders("new", 10, 0, 1)...)
	awaitOld(f, old)
}

func growsUnderConsumer(f *Fixture) {
	f.Create(Orders, 1)
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("before", 3)...)
	f.Resize(Orders, 3)
	f.AwaitRuns(1, f.SendOrders("after", 20, 1, 2)...)
	f.WantNoReset()
}

// growsWhileDown checks that queues added while the group is stopped are read from their oldest message, even if the
// group has never received a message.
func growsWhileDown(f *Fixture) {
	f.Create(Orders, 1)
	f.Must(f.Consume().Stop())
	f.Resize(Orders, 3)
	f.SendOrders("deleted", 4, 1, 2)
	f.Trim(Orders)
	waiting := f.SendOrders("waiting", 20, 1, 2)
	f.Consume()
	f.AwaitRuns(1, waiting...)
}

// consumeAndStop creates a topic with one queue, sends and consumes n messages, and stops the consumer.
func consumeAndStop(f *Fixture, n int) (finished []string) {
	f.Create(Orders, 1)
	c := f.Consume()
	finished = f.SendOrders("finished", n)
	f.AwaitRuns(1, finished...)
	f.stopAtTheEnd(c)
	return finished
}

// stopAtTheEnd stops a consumer that has run all messages of the first queue, and leaves the offset at the queue's end.
func (f *Fixture) stopAtTheEnd(c Consumer) {
	f.Helper()
	if d, ok := f.Driver.(interface{ AwaitCommit() }); ok {
		d.AwaitCommit()
	}
	f.Must(c.Stop())
}

func trimmedWhileDown(f *Fixture) {
	consumeAndStop(f, 3)
	f.SendOrders("deleted", 5)
	f.Trim(Orders)
	waiting := f.SendOrders("waiting", 95)
	f.WantProblem(f.Driver.Name(Orders), "by 5,")
	c := f.Consume()
	f.AwaitRuns(1, waiting...)
	f.WantReset(c, Orders, status.Trimmed, 5)
}

func pastTheEnd(f *Fixture) {
	finished := consumeAndStop(f, 10)
	f.ExpireRecords()
	f.Commit(17)
	f.WantProblem(f.Driver.Name(Orders), "by 7,")
	c := f.Consume()
	f.WantReset(c, Orders, status.Truncated, 7)
	runs := 1
	if f.usersClient { // The client rewinds, and the records have expired.
		runs = 2
		f.AwaitRuns(runs, finished...)
	}
	f.AwaitRuns(1, f.SendOrders("new", 20)...)
	f.AwaitRuns(runs, finished...)
}

func recreatedUnderConsumer(n int) func(*Fixture) {
	return func(f *Fixture) {
		f.Create(Orders, 1)
		c := f.Consume()
		f.AwaitRuns(1, f.SendOrders("before", 31)...)
		f.Delete(Orders)
		f.Create(Orders, 1)
		f.AwaitRuns(1, f.SendOrders("after", n)...)
		awaitTopicError(f, "cause="+string(status.Recreated))
		f.Must(c.Stop())
		waiting := f.SendOrders("waiting", 5)
		f.Consume()
		f.AwaitRuns(1, waiting...)
	}
}

func recreatedWhileDown(f *Fixture) {
	consumeAndStop(f, 31)
	f.Delete(Orders)
	f.Create(Orders, 1)
	waiting := f.SendOrders("waiting", 20)
	f.Consume()
	f.AwaitRuns(1, waiting...)
	awaitTopicError(f, "cause="+string(status.Recreated))
}

func joinAfterRecreation(f *Fixture) {
	f.Create(Orders, 2)
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("before", 30, 0, 1)...)
	f.Delete(Orders)
	f.Create(Orders, 2)
	after := f.SendOrders("after", 6, 0, 1)
	f.Consume()
	f.AwaitRuns(1, after...)
}

// missingAtStart starts a consumer before its topic exists. The listener may refuse to start, or wait for the topic
// and then read all of it.
func missingAtStart(f *Fixture) {
	f.WantProblem(f.Driver.Name(Orders))
	c, err := f.TryConsume()
	if err != nil {
		if !strings.Contains(err.Error(), f.Driver.Name(Orders)) {
			f.Fatalf("got %v, want an error that includes the topic", err)
		}
		f.Create(Orders, 2)
		c = f.Consume()
	} else {
		awaitProblems(f, c, 1)
		f.Create(Orders, 2)
	}
	f.AwaitRuns(1, f.SendOrders("first", 20, 0, 1)...)
	awaitProblems(f, c, 0)
}

func deletedUnderConsumer(f *Fixture) {
	f.Create(Orders, 1)
	c := f.Consume()
	f.AwaitRuns(1, f.SendOrders("before", 3)...)
	f.Delete(Orders)
	awaitProblems(f, c, 1)
	awaitTopicError(f, "does not exist")
	f.Create(Orders, 1)
	f.AwaitRuns(1, f.SendOrders("after", 5)...)
	awaitProblems(f, c, 0)
}

func shrinks(f *Fixture) {
	f.Create(Orders, 4)
	f.Must(f.Consume().Stop())
	cutOff := f.SendOrders("cut off", 7, 3)
	f.Resize(Orders, 2)
	f.wantUnread("backlog of 7 ")
	c := f.Consume()
	f.AwaitRuns(1, f.SendOrders("readable", 4, 0, 1)...)
	awaitProblems(f, c, 1)
	awaitTopicError(f, "backlog of 7 ")
	f.WantProblem(f.Driver.Name(Orders), "backlog of 7 ")
	f.Resize(Orders, 4)
	f.AwaitRuns(1, cutOff...)
	awaitProblems(f, c, 0)
	f.Must(c.Stop())
	f.Resize(Orders, 2)
	f.wantNothingUnreadAfter(time.Now().Add(time.Minute))
}

// wantNothingUnreadAfter checks that an audit from t on would not complain about queues with only older messages.
func (f *Fixture) wantNothingUnreadAfter(t time.Time) {
	f.Helper()
	if f.usersClient {
		return
	}
	b := f.Operator(f.Store, f.Options)
	queues, err := b.Queues(f.Context(), f.Driver.Name(Orders))
	f.Must(err)
	for _, q := range queues {
		if got, err := b.OffsetAt(f.Context(), q, t); got != q.End || err != nil {
			f.Errorf("queue %+v: got the offset %d, %v; want its end", q, got, err)
		}
	}
}

// wantUnread checks that the audit, the lag and a search all say that they could not read some messages, and why.
func (f *Fixture) wantUnread(why string) {
	f.Helper()
	if f.usersClient {
		return
	}
	a := f.auditor()
	report, err := a.Audit(f.Context(), admin.AuditOptions{Since: time.Now().Add(-time.Hour)})
	if !errors.Is(err, admin.ErrNoAudit) && !strings.Contains(fmt.Sprint(report.Unseen), why) {
		f.Errorf("audit: got %+v, %v; want that %s were not read", report, err, why)
	}
	if lags, err := (*ops.Admin)(a).Lag(f.Context(), time.Hour); !strings.Contains(fmt.Sprint(err), why) {
		f.Errorf("lag: got %+v, %v; want that %s were not read", lags, err, why)
	}
	_, err = (*ops.Admin)(a).Messages(f.Context(), store.Key{ID: "cut off-0"}, 0)
	if !strings.Contains(fmt.Sprint(err), why) {
		f.Errorf("search: got %v, want that %s were not read", err, why)
	}
}

// groupTopicScenarios check that retries and dead letters work after their topic is resized, trimmed or deleted.
func groupTopicScenarios(b Broker) (all []scenario) {
	for _, t := range []Topic{Retries, DeadLetters} {
		if t == Retries && (b.UsersClient || b.NoOffsets) {
			continue
		}
		add := func(name string, trims bool, change func(*Fixture, Consumer)) {
			all = append(all, scenario{name: string(t) + " " + name, trims: trims, run: func(f *Fixture) {
				f.Handle = FailByKey
				f.Create(Orders, 1)
				f.Create(t, 2)
				c := f.Consume()
				failMessages(f, "before")
				change(f, c)
				failMessages(f, "after")
			}})
		}
		add("grow", false, func(f *Fixture, _ Consumer) { f.Resize(t, 4) })
		if b.Shrinks {
			add("shrink", false, func(f *Fixture, _ Consumer) { f.Resize(t, 1) })
		}
		add("are deleted under a consumer", false, func(f *Fixture, _ Consumer) { f.Delete(t) })
		add("are created again", false, func(f *Fixture, _ Consumer) {
			f.Delete(t)
			f.Create(t, 2)
		})
		add("are missing at the start", false, func(f *Fixture, c Consumer) {
			f.Must(c.Stop())
			f.Delete(t)
			f.Consume()
		})
		if b.NoOffsets {
			continue
		}
		add("are trimmed", true, func(f *Fixture, c Consumer) {
			f.Must(c.Stop())
			f.Send(t, Order("deleted"))
			f.Trim(t)
			c = f.Consume()
			if t == Retries {
				f.WantReset(c, t, status.Trimmed, 1)
			}
		})
	}
	return all
}

// failMessages sends messages whose handler fails, and checks that they are retried and one becomes a dead letter.
func failMessages(f *Fixture, when string) {
	f.Helper()
	n := 8
	if f.usersClient { // There are no retry queues to fill, and the pauses add up.
		n = 2
	}
	retried := f.SendOrders("retry "+when, n)
	dead := f.SendOrders("dead "+when, 1)
	f.AwaitRuns(2, retried...)
	f.AwaitDeadLetter(dead[0])
	f.AwaitRuns(1+f.Options.Retries, dead...)
}
