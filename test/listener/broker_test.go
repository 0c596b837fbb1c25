package listener

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	clientproducer "github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// discardLogger drops what clients print about servers that tests have broken.
type discardLogger struct{}

func (discardLogger) Printf(context.Context, string, ...any) {}

func TestMain(m *testing.M) {
	redis.SetLogger(discardLogger{})
	_ = mysql.SetLogger(new(mysql.NopLogger)) // which it takes
	listener.LogTo(slog.New(slog.DiscardHandler))
	if task := os.Getenv(hangingConsumerEnv); task != "" {
		runChild(task, deployment.joinAndHang)
	}
	if task := os.Getenv(reportingConsumerEnv); task != "" {
		runChild(task, deployment.joinAndReport)
	}
	if task := os.Getenv(poisonedConsumerEnv); task != "" {
		runChild(task, deployment.joinAndDie)
	}
	if task := os.Getenv(batchConsumerEnv); task != "" {
		runChild(task, deployment.consumeBatches)
	}
	if task := os.Getenv(publisherEnv); task != "" {
		runPublisher(task)
	}
	if task := os.Getenv(chaosWorkerEnv); task != "" {
		runChaosWorker(task)
	}
	flag.Parse()
	parallel := 8
	if bestBroker() == realBroker && tier.Current() > tier.Quick {
		parallel = 6 // With more parallel tests, the real broker is too slow.
	}
	pushtest.Main(m, parallel)
}

// deployment is where a consumer works, in a form that can be passed to another process.
type deployment struct {
	NameServer, Redis string          // host:port
	MySQL             string          // host:port; if there is one the records are there
	Table             string          // of the records there; "": the default
	Layered           bool            // and Redis, in front, knows those of late
	Transact          bool            // orders are booked there, in transactions with their records
	Next              string          // topic of a second step that they are then handed over to, if there is one
	Prefix            string          // of the records in Redis
	Compact           int             // redisstore.Options.Compact
	Namespace         string          // of topic and group
	Topic, Group      string          // without it
	Levels            []time.Duration // the broker's delays
	ClientConsumer    bool            // members use the client's own consumer, not that of their listener
	Alone             bool            // members take all queues, because a broker may still list one that was killed
	LongTimeouts      bool            // leases and timeouts outlast the stalls of a slow machine
}

// named is the name under which the broker knows a topic or group.
func (p deployment) named(resource string) string {
	if p.Namespace == "" {
		return resource
	}
	return p.Namespace + "%" + resource
}

// timeout returns short, unless the deployment has long timeouts.
func (p deployment) timeout(short time.Duration) time.Duration {
	if p.LongTimeouts {
		return wait.Limit
	}
	return short
}

// testEnv is a topic and a consumer group of one test, and the recorder of what the
// group's members did.
type testEnv struct {
	deployment
	recorder
	brokerKind
	t        *testing.T
	rmq      *rmqtest.Broker // in process
	broker   string          // host:port
	records  store.Store     // of the members that join from now on
	producer rocketmq.Producer
	members  int
}

// newEnv prepares a topic with so many queues.
func newEnv(t *testing.T, on brokerKind, queues int) *testEnv {
	t.Helper()
	return newEnvIn(t, on, "", queues)
}

// newFaultEnv is newEnv for a test that kills consumers or breaks the store, and so needs leases and timeouts to
// expire. Short timeouts apply to the stores that are opened from now on.
func newFaultEnv(t *testing.T, on brokerKind, queues int) *testEnv {
	t.Helper()
	s := newEnv(t, on, queues)
	s.LongTimeouts = false
	return s
}

func newEnvIn(t *testing.T, on brokerKind, namespace string, queues int) *testEnv {
	t.Helper()
	s := &testEnv{t: t, brokerKind: on, Namespace: namespace, LongTimeouts: true}
	name := "listener-test-" + store.NewOwner().String()[:12]
	s.Topic = name
	s.Group = name
	s.Prefix = name + ":"
	s.findServers()
	s.findBroker()
	s.createTopic(s.Topic, queues)
	s.createGroup(s.Group)
	s.startProducer(sendTimeout)
	return s
}

// The commands of the broker and the name server in use here.
const (
	clusterInfo             = 106
	topicStats              = 202
	deleteTopicOnBroker     = 215
	deleteTopicOnNameServer = 216
)

func (s *testEnv) findBroker() {
	s.t.Helper()
	wait.UntilSuccess(s.t, "find the broker", func() error {
		body, err := remoting.Caller{}.Call(s.t.Context(), s.NameServer, clusterInfo, nil)
		if err != nil {
			return err
		}
		brokers, err := remoting.ParseCluster(body)
		for _, b := range brokers {
			s.broker = b.Master()
		}
		if err == nil && s.broker == "" {
			err = errors.New("the name server knows none")
		}
		return err
	})
}

func (s *testEnv) createTopic(topic string, queues int) {
	s.t.Helper()
	o := rmqadmin.Options{Namespace: s.Namespace}
	wait.UntilSuccess(s.t, "create "+topic, func() error {
		return rmqadmin.CreateTopic(s.t.Context(), topic, queues, []string{s.NameServer}, o)
	})
	s.t.Cleanup(func() { s.deleteTopic(s.named(topic)) })
}

func (s *testEnv) createGroup(group string) {
	s.t.Helper()
	o := rmqadmin.Options{Namespace: s.Namespace}
	wait.UntilSuccess(s.t, "create the retry topic", func() error {
		return rmqadmin.EnsureRetryTopic(s.t.Context(), group, []string{s.NameServer}, o)
	})
	s.t.Cleanup(func() {
		s.deleteTopic("%RETRY%" + s.named(group))
		s.deleteTopic("%DLQ%" + s.named(group))
	})
}

func (s *testEnv) deleteTopic(topic string) {
	s.sendCleanup(s.broker, deleteTopicOnBroker, map[string]string{"topic": topic})
	s.sendCleanup(s.NameServer, deleteTopicOnNameServer, map[string]string{"topic": topic})
}

// sendCleanup sends a cleanup command and ignores the response, because a broker without timers deletes the topic and
// then reports an unrelated error.
func (s *testEnv) sendCleanup(addr string, code int, fields map[string]string) {
	_, _ = remoting.Caller{}.Call(context.Background(), addr, code, fields)
}

// sendTimeout is longer than a busy broker needs: a message that is sent again
// meanwhile is a copy that a test does not know of.
const sendTimeout = wait.Limit

// startProducer starts a producer that resends a message if the broker does not respond in time.
func (s *testEnv) startProducer(timeout time.Duration, more ...clientproducer.Option) {
	s.t.Helper()
	p, err := rocketmq.NewProducer(append([]clientproducer.Option{
		clientproducer.WithNsResolver(primitive.NewPassthroughResolver([]string{s.NameServer})),
		clientproducer.WithGroupName(s.Group + "-producers"),
		clientproducer.WithInstanceName(s.Group + "-producer-" + timeout.String()),
		clientproducer.WithRetry(2), clientproducer.WithSendMsgTimeout(timeout),
	}, more...)...)
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.producer = p
	s.t.Cleanup(func() { pushtest.Shutdown(p) })
}

// order is a message with id as its key and as its body.
func order(topic, id string) *primitive.Message {
	return primitive.NewMessage(topic, []byte(id)).WithKeys([]string{id})
}

// send sends a new message for every id.
func (s *testEnv) send(ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		s.deliver(order(s.named(s.Topic), id))
	}
}

// sendTogether sends a new message for every id, all as one batch.
func (s *testEnv) sendTogether(ids ...string) {
	s.t.Helper()
	var batch []*primitive.Message
	for _, id := range ids {
		batch = append(batch, order(s.named(s.Topic), id))
	}
	s.deliver(batch...)
}

// deliver sends messages, several of them as one batch.
func (s *testEnv) deliver(msgs ...*primitive.Message) {
	s.t.Helper()
	if _, err := s.producer.SendSync(context.Background(), msgs...); err != nil {
		s.t.Errorf("send: %v", err)
	}
}

var maxOffset = regexp.MustCompile(`"maxOffset":(\d+)`)

// dead is how many messages the group's dead-letter queue has been given. The
// broker creates that queue with its first message.
func (s *testEnv) dead() (count int) {
	s.t.Helper()
	wait.UntilSuccess(s.t, "look into the dead-letter queue", func() error {
		body, err := remoting.Caller{}.Call(context.Background(), s.broker, topicStats,
			map[string]string{"topic": "%DLQ%" + s.named(s.Group)})
		var codeErr *remoting.CodeError
		if errors.As(err, &codeErr) && codeErr.Code == remoting.TopicNotExist {
			return nil
		}
		for _, found := range maxOffset.FindAllSubmatch(body, -1) {
			n, _ := strconv.Atoi(string(found[1])) // digits
			count += n
		}
		return err
	})
	return count
}
