package rocketmq

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

// The requests that only this file sends, by their codes in the remoting protocol.
const (
	getAllTopics   = 21
	getRuntimeInfo = 28
	getReplicaInfo = 1004
)

// sendTimeout is how long the listener waits for the response to a send.
const sendTimeout = 10 * time.Second

// TestRetriesSurviveAFailover kills the master when it has stored retries that its replica lacks. It runs alone,
// because beside the other scenarios its servers need minutes to start.
func TestRetriesSurviveAFailover(t *testing.T) {
	tier.Require(t, tier.Long)
	if underTest() != v5 {
		t.Skip("the test starts its own servers, so it does not depend on the deployment")
	}
	broker := testserver.RocketMQWithReplica(t)
	d := replicatedDriver(t, broker)
	f := brokertest.NewFixture(t, d)
	mayFail, fail := context.WithCancel(t.Context())
	defer fail()
	f.Handle = func(_ context.Context, _ brokertest.Message, run int) error {
		if run > 1 {
			return nil
		}
		<-mayFail.Done()
		return brokertest.ErrHandler
	}
	f.Options.Workers = 40
	f.Consume()
	ids := f.SendOrders("order", 20)
	for i := range 20 {
		m := brokertest.Order(fmt.Sprint("transactional-", i))
		m.Kind = brokertest.Transactional
		f.Send(orders, m)
		ids = append(ids, m.Headers[brokertest.IDHeader])
	}
	f.AwaitRuns(1, ids...)

	broker.Link.BlackHole(true)
	stored := storedMessages(d)
	started := time.Now()
	fail()
	f.Await("the master to store the retries", func() bool { return storedMessages(d) >= stored+len(ids) })
	broker.KillMaster()
	took := time.Since(started)
	d.Masters[d.Broker] = broker.Replica
	if took >= sendTimeout { // The listener then leaves the retry to the client, which can lose it.
		t.Skipf("SKIPPED: the machine is so busy that the master lived for %v, longer than a send waits", took)
	}
	f.AwaitRuns(2, ids...)
}

// replicatedDriver returns a driver once the replica is in sync and knows the driver's topics.
func replicatedDriver(t *testing.T, b *testserver.ReplicatedBroker) *driver {
	t.Helper()
	wait.Until(t, "the replica is in sync", func() bool {
		request := &remoting.Command{Code: getReplicaInfo, ExtFields: rmqcluster.Fields{"brokerName": "broker-a"}}
		response, err := rmqcluster.Administrator.Ask(t.Context(), b.Controller, request)
		var info struct{ SyncStateSet []int }
		return err == nil && json.Unmarshal(response.Body, &info) == nil && len(info.SyncStateSet) == 2
	})
	cluster := rmqcluster.New(t, rmqcluster.Options{NameServer: b.NameServer, Endpoint: b.NameServer})
	d := &driver{on: v5, Cluster: cluster}
	d.Create(orders, 1)
	d.Create(brokertest.Retries, 1)
	d.Await("the replica to copy the topics", func() bool {
		return bytes.Contains(d.Ask(b.Replica, getAllTopics, nil, "").Body, []byte(d.Name(brokertest.Retries)))
	})
	return d
}

// storedMessages returns how many messages the master has stored, whether or not they are replicated.
func storedMessages(d *driver) int {
	d.Helper()
	var info struct{ Table map[string]string }
	d.Must(json.Unmarshal(d.Ask(d.Masters[d.Broker], getRuntimeInfo, nil, "").Body, &info))
	n, err := strconv.Atoi(info.Table["putMessageTimesTotal"])
	d.Must(err)
	return n
}
