package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	clientproducer "github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
)

// Each habit runs on the plain client and through the library. With -v, the test logs every difference.
func TestBrokerWrappedCodeBehavesAsOnThePlainClient(t *testing.T) {
	skipRacyClient(t, "its orderly loop")
	bySetup := map[clientSetup][]string{}
	for name, h := range habits {
		setup := clientSetup{intercepted: h.interceptor != nil, batches: h.inBatch}
		bySetup[setup] = append(bySetup[setup], name)
		if !h.onlyConcurrent {
			setup.ordered = true
			bySetup[setup] = append(bySetup[setup], name)
		}
	}
	onBrokers(t, func(t *testing.T, on brokerKind) {
		for setup, names := range bySetup {
			t.Run(fmt.Sprintf("%+v", setup), func(t *testing.T) {
				t.Parallel()
				compareWithPlainClient(t, on, setup, names)
			})
		}
	})
}

func TestBrokerWrappedCodeLosesNoOrderIfARetryRequestTimesOut(t *testing.T) {
	t.Parallel()
	compareWithPlainClient(t, inProcess, clientSetup{repliesDropped: true}, []string{
		"chooses its retry delay",
		"notes its progress in the message, and fails once",
		"asks for a dead letter with the delay level -1",
	})
}

func TestTheManualExplainsEachDifferenceFromThePlainClient(t *testing.T) {
	for name, h := range habits {
		for _, e := range h.except {
			page, anchor, _ := strings.Cut(e.link, "#")
			text, err := os.ReadFile("../../docs/" + page)
			if err != nil {
				t.Fatal(err)
			}
			section := regexp.MustCompile(`(?is)# ` + strings.ReplaceAll(anchor, "-", " ") + `\n.*?\n#`).Find(text)
			if !strings.Contains(strings.Join(strings.Fields(string(section)), " "), e.quote) {
				t.Errorf("%s: %s does not say %q", name, e.link, e.quote)
			}
		}
	}
}

func compareWithPlainClient(t *testing.T, on brokerKind, setup clientSetup, names []string) {
	var all []*habitConsumer
	for _, mode := range []string{"plain", "enforce", "shadow"} {
		all = append(all, startHabits(newEnv(t, on, len(names)), setup, mode, names))
	}
	plain := all[0]
	defer func() { // This also explains a wait that has failed.
		for _, c := range all {
			c.check(plain)
		}
	}()
	for _, c := range all {
		c.resend()
	}
	for _, c := range all {
		for _, name := range names {
			wait.Until(t, c.name()+": "+name, func() bool { return c.isExpected(name, c.endingOf(name)) })
		}
	}
	time.Sleep(plain.Levels[1+habitRetries] + time.Second) // An unexpected retry would arrive by then.
}

// ending is how many effects an order has had, and where its message is.
type ending struct {
	effects int
	message string
}

func acked(effects int) ending      { return ending{effects, "acknowledged"} }
func unacked(effects int) ending    { return ending{effects, "unacknowledged"} }
func deadLetter(effects int) ending { return ending{effects, "dead letter"} }

// orderLog records the runs and the effects of one order.
type orderLog struct {
	mu      sync.Mutex // guards the fields below
	runs    []string   // what the callback could read in each run
	effects int
}

// charge has an effect unless ctx is canceled.
func (o *orderLog) charge(ctx context.Context) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if ctx.Err() == nil {
		o.effects++
	}
}

func (o *orderLog) addRun(input string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.runs = append(o.runs, input)
}

func (o *orderLog) read() (runs []string, effects int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.runs), o.effects
}

func (o *orderLog) isFirstRun() bool {
	runs, _ := o.read()
	return len(runs) == 1
}

// clientSetup holds the client options and the fault that a habit runs with. Habits with one setup share a consumer.
type clientSetup struct {
	ordered, intercepted, batches bool

	repliesDropped bool // The broker stores each retry, but does not reply. This needs rmqtest.
}

// habitProperty is the message property with the name of the habit.
const habitProperty = "habit"

// habitConsumer consumes a topic with one queue for each habit.
type habitConsumer struct {
	*testEnv
	clientSetup
	mode   string   // plain, enforce or shadow
	names  []string // of the habits, by queue
	orders map[string]*orderLog
	client rocketmq.PushConsumer
	stalls *wait.Stalls
}

func startHabits(s *testEnv, setup clientSetup, mode string, names []string) *habitConsumer {
	c := &habitConsumer{testEnv: s, clientSetup: setup, mode: mode, names: names, orders: map[string]*orderLog{}}
	c.stalls = wait.WatchStalls(s.t.Context())
	if setup.repliesDropped {
		s.rmq.DropReplies(rmqtest.SendBack, -1)
	}
	s.startProducer(sendTimeout+time.Second, clientproducer.WithQueueSelector(queueByProperty{}))
	for queue, name := range names {
		c.orders[name] = new(orderLog)
		c.sendTo(queue, "order", name)
		if setup.batches {
			c.sendTo(queue, "second", name)
		}
		c.sendTo(queue, "next", "") // The plain ordered consumer commits a skipped message only with a later one.
	}
	if err := c.start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { pushtest.Shutdown(c.client) })
	return c
}

// queueByProperty sends each message to the queue in its property "queue".
type queueByProperty struct{}

func (queueByProperty) Select(m *primitive.Message, all []*primitive.MessageQueue, _ string) *primitive.MessageQueue {
	isChosen := func(q *primitive.MessageQueue) bool { return fmt.Sprint(q.QueueId) == m.GetProperty("queue") }
	return all[slices.IndexFunc(all, isChosen)]
}

func (c *habitConsumer) sendTo(queue int, id, habit string) {
	m := order(c.Topic, fmt.Sprint(id, queue)).WithTag("paid")
	m.WithProperty("queue", fmt.Sprint(queue))
	m.WithProperty(habitProperty, habit)
	if habits[habit].alter == nil {
		c.deliver(m)
		return
	}
	fields := map[string]string{
		"producerGroup": c.Group, "topic": c.Topic, "defaultTopic": "TBW102", "defaultTopicQueueNums": "1", "flag": "0",
		"queueId": fmt.Sprint(queue), "sysFlag": "0", "properties": m.MarshallProperties(),
		"bornTimestamp": fmt.Sprint(time.Now().UnixMilli()),
	}
	habits[habit].alter(fields)
	request := &remoting.Command{Code: remoting.SendMessage, ExtFields: fields, Body: m.Body}
	if _, err := (remoting.Caller{Timeout: wait.Limit}).Ask(c.t.Context(), c.broker, request); err != nil {
		c.t.Fatal(err)
	}
}

func (c *habitConsumer) resend() {
	for queue, name := range c.names {
		if habits[name].resent {
			wait.Until(c.t, "the first run", func() bool { return c.isCommitted(queue) })
			c.sendTo(queue, "order", name)
		}
	}
}

func (c *habitConsumer) start() (err error) {
	options := []consumer.Option{
		consumer.WithNameServer([]string{c.NameServer}), consumer.WithGroupName(c.Group),
		consumer.WithInstance(c.instance(c.mode)), consumer.WithConsumerOrder(c.ordered),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset), consumer.WithMaxReconsumeTimes(habitRetries),
		consumer.WithSuspendCurrentQueueTimeMillis(10 * time.Millisecond),
	}
	if c.intercepted {
		options = append(options, consumer.WithInterceptor(interceptByHabit))
	}
	if c.batches {
		options = append(options, consumer.WithConsumeMessageBatchMaxSize(2))
	}
	newConsumer := rocketmq.NewPushConsumer
	callback := c.callback
	if c.mode != "plain" {
		l, err := c.newListener()
		if err != nil {
			return err
		}
		newConsumer = l.NewPushConsumer
		callback = l.Wrap(callback)
	}
	if c.client, err = newConsumer(options...); err != nil {
		return err
	}
	if err := c.client.Subscribe(c.Topic, consumer.MessageSelector{}, callback); err != nil {
		return err
	}
	return c.client.Start()
}

func (c *habitConsumer) newListener() (listener.Listener, error) {
	o := withLongTimeouts(listener.Options{Key: key.Keys(), DelayLevels: c.Levels, Logger: slog.New(slog.DiscardHandler)})
	if c.mode == "shadow" {
		o.Policy.Mode = dedup.Shadow
	}
	if c.ordered {
		return listener.NewDedupOrderlyListener(c.Group, c.records, o)
	}
	return listener.NewDedupConcurrentListener(c.Group, c.records, o)
}

func interceptByHabit(ctx context.Context, request, reply any, next primitive.Invoker) error {
	if h, ok := habits[request.([]message)[0].GetProperty(habitProperty)]; ok {
		return h.interceptor(ctx, request, reply, next)
	}
	return next(ctx, request, reply)
}

func (c *habitConsumer) callback(ctx context.Context, msgs ...message) (consumeResult, error) {
	m := msgs[0]
	name := m.GetProperty(habitProperty)
	if name == "" {
		return success, nil
	}
	o := c.orders[name]
	o.addRun(strings.ReplaceAll(describeMessage(m)+describeContext(ctx), c.Topic, "NAME"))
	if habits[name].callback == nil {
		return charging(ctx, m, o)
	}
	return habits[name].callback(ctx, m, o)
}

// describeMessage leaves out the values that differ between two topics, such as IDs and times.
func describeMessage(m message) string {
	return fmt.Sprintln(m.Topic, m.Queue, m.GetTags(), m.GetKeys(), string(m.Body), "retries:", m.ReconsumeTimes,
		"delay:", m.GetProperty(primitive.PropertyDelayTimeLevel), slices.Sorted(maps.Keys(m.GetProperties())),
		m.MsgId == m.GetProperty(primitive.PropertyUniqueClientMessageIdKeyIndex), m.OffsetMsgId != "", m.BornTimestamp > 0)
}

func describeContext(ctx context.Context) string {
	_, hasDeadline := ctx.Deadline()
	delivery, _ := primitive.GetConsumerCtx(ctx)
	concurrent, _ := primitive.GetConcurrentlyCtx(ctx)
	orderly, _ := primitive.GetOrderlyCtx(ctx)
	return fmt.Sprintln("cancelable:", ctx.Done() != nil, "deadline:", hasDeadline, primitive.GetMethod(ctx), concurrent,
		orderly, ctx.Value(tenantKey{}), delivery.ConsumerGroup, delivery.MQ, describeMessage(delivery.Msgs[0]))
}

func (c *habitConsumer) name() string {
	if c.ordered {
		return "ordered " + c.mode
	}
	return "concurrent " + c.mode
}

// expected returns the ending of a habit on this consumer. Its difference is zero unless an exception applies.
func (c *habitConsumer) expected(name string) exception {
	h := habits[name]
	for _, e := range h.except {
		if c.mode != "plain" && strings.Contains(c.name(), e.only) {
			return e
		}
	}
	if c.ordered {
		return exception{want: cmp.Or(h.ordered, h.want)}
	}
	return exception{want: h.want}
}

// isExpected reports whether got is the right ending for a habit. If the client has republished the message, the number
// of runs is unknown, so it only checks that the order is not lost.
func (c *habitConsumer) isExpected(name string, got ending) bool {
	want := c.expected(name).want
	if got == want {
		return true
	}
	return c.hasRepublished(name) && got != unacked(got.effects) && got.effects >= min(want.effects, 1)
}

// hasRepublished reports whether the client has published its own copy of a habit's message after a timeout. With or
// without the library, it waits a fixed three seconds for the broker to confirm a retry. If the broker has stored that
// retry, the message arrives twice.
func (c *habitConsumer) hasRepublished(name string) bool {
	if c.stalls.Count() == 0 && !c.repliesDropped {
		return false
	}
	isClientsCopy := func(m message) bool { // The broker's and the listener's copies have no start time.
		return m.GetProperty(habitProperty) == name && m.GetProperty(primitive.PropertyConsumeStartTime) != ""
	}
	return slices.ContainsFunc(slices.Concat(c.stored("%RETRY%"), c.stored("%DLQ%")), isClientsCopy)
}

// hasRetriedLocally reports whether the client has repeated a habit's message without the broker, as it does if its own
// copy times out too. Such a retry has no delay level.
func (c *habitConsumer) hasRetriedLocally(name string) bool {
	runs, _ := c.orders[name].read()
	isLocal := func(run string) bool { return strings.Contains(run, "retries: 1 delay:  [") }
	return c.stalls.Count() > 0 && !c.ordered && slices.ContainsFunc(runs, isLocal)
}

func (c *habitConsumer) check(plain *habitConsumer) {
	for _, name := range c.names {
		e := c.expected(name)
		got := c.endingOf(name)
		if !c.isExpected(name, got) {
			c.t.Errorf("%s: %s: got %+v, want %+v", c.name(), name, got, e.want)
		}
		runs, _ := c.orders[name].read()
		plainRuns, _ := plain.orders[name].read()
		if e.link != "" {
			c.t.Logf("%s: %s: %+v instead of %+v; see docs/%s", c.name(), name, got, plain.expected(name).want, e.link)
			both := min(len(runs), len(plainRuns))
			runs = runs[:both]
			plainRuns = plainRuns[:both]
		}
		disturbed := c.hasRepublished(name) || plain.hasRepublished(name) || plain.hasRetriedLocally(name)
		if habits[name].alter == nil && !slices.Equal(runs, plainRuns) && !disturbed {
			c.t.Errorf("%s: %s: the callback got\n%s\nwant, as on the plain client,\n%s", c.name(), name, runs, plainRuns)
		}
	}
}

func (c *habitConsumer) endingOf(name string) ending {
	_, effects := c.orders[name].read()
	switch {
	case !c.isCommitted(slices.Index(c.names, name)):
		return unacked(effects)
	case slices.ContainsFunc(c.stored("%DLQ%"), func(m message) bool { return m.GetProperty(habitProperty) == name }):
		return deadLetter(effects)
	}
	return acked(effects)
}

// isCommitted reports whether the group's offset on the broker is at the end of a queue.
func (c *habitConsumer) isCommitted(queue int) bool {
	// The client's own first commit takes ten seconds. If this one fails, the offsets below show it.
	_ = pushtest.ClientOf(c.client).(interface{ PersistConsumerOffset() error }).PersistConsumerOffset()
	fields := map[string]string{"consumerGroup": c.Group, "topic": c.Topic, "queueId": fmt.Sprint(queue)}
	committed := c.ask(remoting.QueryOffset, fields, remoting.OffsetNotFound)
	return committed.ExtFields["offset"] == c.ask(remoting.MaxOffset, fields).ExtFields["offset"]
}

// stored returns the messages in the group's retry topic or dead-letter queue, depending on the topic's prefix.
func (c *habitConsumer) stored(prefix string) (all []message) {
	for {
		page := primitive.DecodeMessage(c.ask(remoting.PullMessage, map[string]string{
			"consumerGroup": c.Group, "topic": prefix + c.Group, "queueId": "0", "queueOffset": fmt.Sprint(len(all)),
			"maxMsgNums": "32", "subscription": "*", "sysFlag": "4", "subVersion": "0", "commitOffset": "0",
			"suspendTimeoutMillis": "0",
		}, remoting.TopicNotExist, remoting.PullNotFound).Body)
		if len(page) == 0 {
			return all
		}
		all = append(all, page...)
	}
}

// ask sends a request to the broker. It returns an empty response for the error codes in notFound.
func (c *habitConsumer) ask(code int, fields map[string]string, notFound ...int) (response *remoting.Command) {
	wait.UntilSuccess(c.t, "ask the broker", func() (err error) {
		response, err = remoting.Caller{}.Ask(c.t.Context(), c.broker, &remoting.Command{Code: code, ExtFields: fields})
		if failed, ok := errors.AsType[*remoting.CodeError](err); ok && slices.Contains(notFound, failed.Code) {
			response = new(remoting.Command)
			return nil
		}
		return err
	})
	return response
}
