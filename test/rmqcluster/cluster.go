// Package rmqcluster administers a RocketMQ cluster of scripts/services.sh that has access control and creates neither
// topics nor groups. It is the part of a [brokertest.Driver] that does not depend on the listener.
package rmqcluster

import (
	"bytes"
	"cmp"
	"compress/zlib"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
)

// The requests that tests send, by their codes in the remoting protocol.
const (
	sendMessage  = 10
	pullMessage  = 11
	QueryOffset  = 14
	UpdateOffset = 15
	updateTopic  = 17
	DeleteTopic  = 215
	deleteRoute  = 216
	getRoute     = 105
	updateConfig = 25
	MaxOffset    = 30
	minOffset    = 31
	getCluster   = 106
	updateGroup  = 200
	DeleteGroup  = 207
	AllOffsets   = 43
	createUser   = 3001
	createACL    = 3006
)

// Fields are the fields in the header of a request.
type Fields = map[string]string

// Administrator has every permission.
var Administrator = remoting.Caller{
	Credentials: primitive.Credentials{AccessKey: "rootadmin", SecretKey: "adminsecret1"}, Pool: new(remoting.Pool),
	Timeout: time.Minute,
}

// SecretKey is the secret of every account but the administrator's.
const SecretKey = "a-secret-key"

// retention is held by the one test that uses broker-b, where Trim deletes from all topics.
var retention sync.Mutex

// Options say which cluster a test uses.
type Options struct {
	NameServer string
	Endpoint   string // the name server or the remoting port of the proxy, whichever consumers ask for routes
	Trims      bool   // the test calls Trim
	Version4   bool   // the brokers are RocketMQ 4.9
	Open       bool   // it is the open cluster, whose broker fails to delete topics, so nothing is deleted
}

// Cluster is one test's access to a cluster. Its methods end the test on an error.
type Cluster struct {
	*testing.T
	Group                string // also the name of the topic [brokertest.Orders]
	NameServer, Endpoint string
	Masters              map[string]string // by broker name
	Broker               string            // the one that the methods act on

	version4 bool
}

// New creates a consumer group. The group and its topics are deleted when the test ends, if the broker allows that.
func New(t *testing.T, o Options) *Cluster {
	c := &Cluster{
		T: t, Group: "t" + store.NewOwner().String()[:12], Masters: map[string]string{}, Broker: "broker-a",
		NameServer: o.NameServer, Endpoint: o.Endpoint, version4: o.Version4,
	}
	c.Group = cmp.Or(brokertest.JoinedGroup(), c.Group)
	if o.Trims {
		c.Broker = "broker-b"
		retention.Lock()
		t.Cleanup(retention.Unlock)
	}
	wait.Until(t, "a broker has registered", func() bool { // A new broker may report its start before that.
		brokers, err := remoting.ParseCluster(c.Ask(c.NameServer, getCluster, nil, "").Body)
		c.Must(err)
		for name, b := range brokers {
			c.Masters[name] = b.Master()
		}
		return len(brokers) > 0
	})
	if o.Trims { // once the very first message of a 4.9 broker is deleted, a pull for it returns another one
		c.UpdateTopic("filler", 1, 6)
		c.SendRaw("filler", 0, 0, []byte("first"), nil)
	}
	if brokertest.JoinedGroup() != "" {
		return c
	}
	c.UpdateGroup(nil)
	// A 4.9 broker can crash if a delayed retry arrives in a deleted topic while any other topic is being deleted.
	if o.Open || o.Version4 {
		return c
	}
	t.Cleanup(func() {
		for _, topic := range []brokertest.Topic{brokertest.Orders, brokertest.Retries, brokertest.DeadLetters} {
			c.Delete(topic)
		}
		c.AskAll(DeleteGroup, Fields{"groupName": c.Group}, "")
	})
	return c
}

// GroupName returns the name of the consumer group.
func (c *Cluster) GroupName() string { return c.Group }

// GroupSettings are settings of a consumer group, under the broker's names for them.
type GroupSettings = map[string]any

// UpdateGroup creates the group, or replaces all its settings.
func (c *Cluster) UpdateGroup(settings GroupSettings) {
	c.Helper()
	all := GroupSettings{"groupName": c.Group}
	maps.Copy(all, settings)
	body, err := json.Marshal(all)
	c.Must(err)
	c.AskAll(updateGroup, nil, string(body))
}

// Account creates an account of RocketMQ 5 that may consume some topics as some groups. Both lists are separated by
// commas, and "*" in them stands for the name of the test's group.
func (c *Cluster) Account(name, topics, groups string) primitive.Credentials {
	c.Helper()
	const entry = `{"resource":"%s:%s","actions":["Sub","Get"],"decision":"Allow"}`
	user := c.Group + "-" + name
	account := primitive.Credentials{AccessKey: user, SecretKey: SecretKey}
	if brokertest.JoinedGroup() != "" {
		return account
	}
	var entries []string
	for group := range strings.SplitSeq(groups, ",") {
		entries = append(entries, fmt.Sprintf(entry, "Group", group))
	}
	for topic := range strings.SplitSeq(topics, ",") {
		entries = append(entries, fmt.Sprintf(entry, "Topic", topic))
	}
	c.AskAll(createUser, Fields{"username": user},
		fmt.Sprintf(`{"username":%q,"password":%q,"userType":"Normal"}`, user, SecretKey))
	c.AskAll(createACL, Fields{"subject": "User:" + user},
		fmt.Sprintf(`{"subject":"User:%s","policies":[{"policyType":"Custom","entries":[%s]}]}`,
			user, strings.ReplaceAll(strings.Join(entries, ","), "*", c.Group)))
	return account
}

// Must ends the test if err is not nil.
func (c *Cluster) Must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// changing has a mutex for each server. A broker saves a file for each change, on one of a few threads. If all
// scenarios made their changes concurrently, the proxy's requests for accounts would time out behind them.
var changing sync.Map

// Try sends a request as the administrator.
func (c *Cluster) Try(addr string, code int, f Fields, body string) (*remoting.Command, error) {
	switch code {
	case updateTopic, DeleteTopic, updateGroup, DeleteGroup, createUser, createACL:
		mu, _ := changing.LoadOrStore(addr, new(sync.Mutex))
		mu.(*sync.Mutex).Lock()
		defer mu.(*sync.Mutex).Unlock()
	}
	return Administrator.Ask(context.Background(), addr, &remoting.Command{Code: code, ExtFields: f, Body: []byte(body)})
}

// Ask is Try for a request that must succeed.
func (c *Cluster) Ask(addr string, code int, f Fields, body string) *remoting.Command {
	c.Helper()
	response, err := c.Try(addr, code, f, body)
	if err != nil {
		c.Fatalf("request %d: %v", code, err)
	}
	return response
}

// AskAll sends a request to every master.
func (c *Cluster) AskAll(code int, f Fields, body string) {
	c.Helper()
	for _, master := range c.Masters {
		c.Ask(master, code, f, body)
	}
}

// Await waits until ok is true.
func (c *Cluster) Await(what string, ok func() bool) {
	c.Helper()
	for end := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			c.Fatalf("timed out waiting for %s", what)
		}
	}
}

// Name returns the name under which the brokers know a topic.
func (c *Cluster) Name(t brokertest.Topic) string {
	if t == brokertest.Mails {
		return c.Group + "-mails"
	}
	return map[brokertest.Topic]string{brokertest.Retries: "%RETRY%", brokertest.DeadLetters: "%DLQ%"}[t] + c.Group
}

// Register makes the brokers register with the name server now, and waits for the route of the orders. A broker that
// has just started sometimes waits ten seconds.
func (c *Cluster) Register() {
	c.Helper()
	c.AskAll(updateConfig, nil, "brokerPermission=6") // Setting even this default triggers a registration.
	c.Await("the route of the orders", func() bool { return c.Queues(c.Endpoint, c.Group) > 0 })
}

// Queues returns how many queues the chosen broker has of a topic, as the server at addr sees it.
func (c *Cluster) Queues(addr, topic string) int {
	response, err := c.Try(addr, getRoute, Fields{"topic": topic}, "")
	if rejection, ok := errors.AsType[*remoting.CodeError](err); ok && rejection.Code == remoting.TopicNotExist {
		return 0
	}
	c.Must(err)
	route, err := remoting.ParseRoute(response.Body)
	c.Must(err)
	for _, q := range route.Queues {
		if q.Broker == c.Broker {
			return q.Read
		}
	}
	return 0
}

// Create creates a topic on the chosen broker.
func (c *Cluster) Create(t brokertest.Topic, queues int) { c.Resize(t, queues) }

// Resize changes the number of queues on the chosen broker.
func (c *Cluster) Resize(t brokertest.Topic, queues int) {
	c.Helper()
	c.UpdateTopic(c.Name(t), queues, 6)
}

// UpdateTopic creates or changes a topic on the chosen broker, and waits for its route.
func (c *Cluster) UpdateTopic(topic string, queues, perm int) {
	c.Helper()
	n := strconv.Itoa(queues)
	c.Ask(c.Masters[c.Broker], updateTopic, Fields{
		"topic": topic, "defaultTopic": "TBW102", "readQueueNums": n, "writeQueueNums": n, "perm": strconv.Itoa(perm),
		"topicFilterType": "SINGLE_TAG", "topicSysFlag": "0", "order": "false",
	}, "")
	c.Await("the route of "+topic, func() bool {
		return c.Queues(c.NameServer, topic) == queues && c.Queues(c.Endpoint, topic) == queues
	})
}

// Delete deletes a topic on all brokers.
func (c *Cluster) Delete(t brokertest.Topic) {
	c.Helper()
	c.DeleteTopic(c.Name(t))
}

// DeleteTopic is Delete for a topic with any name.
func (c *Cluster) DeleteTopic(topic string) {
	c.Helper()
	c.AskAll(DeleteTopic, Fields{"topic": topic}, "")
	c.Ask(c.NameServer, deleteRoute, Fields{"topic": topic}, "")
}

// Trim fills the current file of the commit log, and lets the broker delete all files but the newest.
func (c *Cluster) Trim(t brokertest.Topic) {
	c.Helper()
	filler := make([]byte, 3<<20)
	_, _ = rand.Read(filler) // it never fails
	for range 2 {
		c.SendRaw("filler", 0, 0, filler, nil)
	}
	c.Ask(c.Masters[c.Broker], updateConfig, nil,
		"deleteWhen=0;1;2;3;4;5;6;7;8;9;10;11;12;13;14;15;16;17;18;19;20;21;22;23")
	defer c.Ask(c.Masters[c.Broker], updateConfig, nil, "deleteWhen=24")
	c.Await("the deletion", func() bool {
		for id := range c.Queues(c.NameServer, c.Name(t)) {
			if !c.version4 && c.Offset(minOffset, t, id) < c.Offset(MaxOffset, t, id) { // 4.9 leaves it as it was
				return false
			}
		}
		return len(c.Pull(t)) == 0
	})
}

// Offset returns the offset of a queue that the request with this code asks for.
func (c *Cluster) Offset(code int, t brokertest.Topic, id int) int64 {
	c.Helper()
	response := c.Ask(c.Masters[c.Broker], code, Fields{
		"topic": c.Name(t), "queueId": strconv.Itoa(id), "consumerGroup": c.Group,
	}, "")
	offset, err := strconv.ParseInt(response.ExtFields["offset"], 10, 64)
	c.Must(err)
	return offset
}

// Send sends messages, and waits until those without a Kind can be read.
func (c *Cluster) Send(t brokertest.Topic, messages ...brokertest.Message) {
	c.Helper()
	ends := map[int]int64{}     // by queue
	batches := map[int][]byte{} // by queue
	for _, m := range messages {
		properties := maps.Clone(m.Headers)
		body := m.Body
		sysFlag := 0
		if len(body) > 4<<20 || m.Kind == brokertest.Compressed {
			body = c.Compress(body)
			sysFlag = primitive.FlagCompressed
		}
		switch m.Kind {
		case "":
			delete(properties, primitive.PropertyUniqueClientMessageIdKeyIndex) // A message that was read gets a new ID.
			ends[m.Queue] = c.SendRaw(c.Name(t), m.Queue, sysFlag, body, properties)
			continue
		case brokertest.Transactional:
			c.SendHalf(c.Name(t), m.Queue, sysFlag, body, properties)()
			continue
		case brokertest.Batched:
			entry := primitive.NewMessage(c.Name(t), body)
			entry.WithProperties(properties)
			batches[m.Queue] = append(batches[m.Queue], entry.Marshal()...)
			continue
		case brokertest.Timed:
			properties["TIMER_DELIVER_MS"] = strconv.FormatInt(time.Now().Add(2*time.Second).UnixMilli(), 10)
		case brokertest.Delayed:
			properties[primitive.PropertyDelayTimeLevel] = "1"
		}
		c.SendRaw(c.Name(t), m.Queue, sysFlag, body, properties)
	}
	for queue, batch := range batches {
		c.send(c.Name(t), queue, batch, Fields{"batch": "true"})
	}
	for queue, end := range ends {
		c.Await("the messages to be readable", func() bool { return c.Offset(MaxOffset, t, queue) >= end })
	}
}

// Compress returns the zlib form of a body.
func (c *Cluster) Compress(body []byte) []byte {
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	_, _ = w.Write(body) // a buffer takes everything
	c.Must(w.Close())
	return packed.Bytes()
}

// SendRaw sends a message with a new ID, unless the properties have one. It returns the offset behind the message.
func (c *Cluster) SendRaw(topic string, queue, sysFlag int, body []byte, properties Fields) int64 {
	c.Helper()
	response := c.send(topic, queue, body, Fields{"sysFlag": strconv.Itoa(sysFlag), "properties": withID(properties)})
	offset, err := strconv.ParseInt(response["queueOffset"], 10, 64)
	c.Must(err)
	return offset + 1
}

// SendHalf sends a half message. Each call of commit publishes it, as when a commit crosses a check-back.
func (c *Cluster) SendHalf(topic string, queue, sysFlag int, body []byte, properties Fields) (commit func()) {
	c.Helper()
	properties[primitive.PropertyTransactionPrepared] = "true"
	properties[primitive.PropertyProducerGroup] = "tests"
	half := c.send(topic, queue, body, Fields{
		"sysFlag": strconv.Itoa(sysFlag | primitive.TransactionPreparedType), "properties": withID(properties),
	})
	id, err := primitive.UnmarshalMsgID([]byte(half["msgId"]))
	c.Must(err)
	return func() {
		c.Helper()
		c.Ask(c.Masters[c.Broker], remoting.EndTransaction, Fields{
			"producerGroup": "tests", "topic": topic, "tranStateTableOffset": half["queueOffset"], "msgId": half["msgId"],
			"commitLogOffset":  strconv.FormatInt(id.Offset, 10),
			"commitOrRollback": strconv.Itoa(primitive.TransactionCommitType),
		}, "")
	}
}

// send sends a body with the usual fields and some more, and returns the fields of the response.
func (c *Cluster) send(topic string, queue int, body []byte, more Fields) Fields {
	c.Helper()
	all := Fields{
		"producerGroup": "tests", "topic": topic, "defaultTopic": "TBW102", "defaultTopicQueueNums": "1",
		"queueId": strconv.Itoa(queue), "sysFlag": "0", "flag": "0",
		"bornTimestamp": strconv.FormatInt(time.Now().UnixMilli(), 10), "reconsumeTimes": "0", "maxReconsumeTimes": "16",
	}
	maps.Copy(all, more)
	return c.Ask(c.Masters[c.Broker], sendMessage, all, string(body)).ExtFields
}

// withID encodes properties, and adds a new message ID unless they have one.
func withID(properties Fields) string {
	var m primitive.Message
	m.WithProperties(maps.Clone(properties))
	if m.GetProperty(primitive.PropertyUniqueClientMessageIdKeyIndex) == "" {
		m.WithProperty(primitive.PropertyUniqueClientMessageIdKeyIndex, store.NewOwner().String()[:32])
	}
	return m.MarshallProperties()
}

// Pull returns the messages that the chosen broker has of a topic.
func (c *Cluster) Pull(t brokertest.Topic) (all []*primitive.MessageExt) {
	c.Helper()
	for id := range c.Queues(c.NameServer, c.Name(t)) {
		for at, end := c.Offset(minOffset, t, id), c.Offset(MaxOffset, t, id); at < end; at++ {
			response, err := c.Try(c.Masters[c.Broker], pullMessage, Fields{
				"consumerGroup": "TOOLS_CONSUMER", "topic": c.Name(t), "queueId": strconv.Itoa(id), "maxMsgNums": "1",
				"queueOffset": strconv.FormatInt(at, 10), "sysFlag": "4", "subscription": "*", "expressionType": "TAG",
				"subVersion": "0", "commitOffset": "0", "suspendTimeoutMillis": "0",
			}, "")
			if rejection, ok := errors.AsType[*remoting.CodeError](err); ok && rejection.Fields["nextBeginOffset"] != "" {
				continue // it is deleted
			}
			c.Must(err)
			all = append(all, primitive.DecodeMessage(response.Body)...)
		}
	}
	return all
}

// Commit sets the group's offset in queue 0.
func (c *Cluster) Commit(offset int64) {
	c.Helper()
	c.CommitQueue(0, offset)
}

// AwaitCommit waits until a running consumer has committed the end of the first queue. The commit of a shutdown can
// lack the last message on a busy machine, because the client has no signal for its updates of the offsets.
func (c *Cluster) AwaitCommit() {
	c.Helper()
	c.Await("the commit of the last message", func() bool {
		return c.Offset(QueryOffset, brokertest.Orders, 0) == c.Offset(MaxOffset, brokertest.Orders, 0)
	})
}

// CommitQueue sets the group's offset in a queue.
func (c *Cluster) CommitQueue(queue int, offset int64) {
	c.Helper()
	c.Ask(c.Masters[c.Broker], UpdateOffset, Fields{
		"topic": c.Group, "queueId": strconv.Itoa(queue), "consumerGroup": c.Group,
		"commitOffset": strconv.FormatInt(offset, 10),
	}, "")
}
