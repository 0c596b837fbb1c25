//go:build unix

package dedupctl

import (
	"crypto/hmac"
	"crypto/sha1"
	wire "encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
)

// onEveryBroker runs a test in parallel on RocketMQ 5 and Kafka, each with a fixture of its own. In scripts/matrix.sh
// it runs the test on RocketMQ 4.9 or through the proxy instead. That script finds the test functions that call it.
func onEveryBroker(t *testing.T, test func(*testing.T, fixture), changes ...string) {
	on := func(broker string, create func(*testing.T) fixture) {
		t.Run(broker, func(t *testing.T) {
			t.Parallel()
			s := create(t)
			s.broker = broker
			test(t, s)
		})
	}
	v4 := os.Getenv("DEDUP_TEST_ROCKETMQ4")
	proxy := os.Getenv("DEDUP_TEST_ROCKETMQ5_PROXY")
	switch {
	case v4 != "":
		on("4.9", func(t *testing.T) fixture { return newFixtureWithACL(t, v4, v4, changes) })
	case proxy != "":
		nameServer := testserver.Shared(t, "DEDUP_TEST_ROCKETMQ5")
		on("proxy", func(t *testing.T) fixture { return newFixtureWithACL(t, nameServer, proxy, changes) })
	default:
		on("RocketMQ", func(t *testing.T) fixture { return newFixture(t, changes...) })
		on("Kafka", func(t *testing.T) fixture { return onKafka(t, newFixtureWithoutTopic(t, "", changes)) })
	}
}

// administrator is the first account of the RocketMQ clusters with access control.
var administrator = primitive.Credentials{AccessKey: "rootadmin", SecretKey: "adminsecret1"}

// newFixtureWithACL creates a fixture on a cluster with access control. Its topic has one queue on each of two brokers.
func newFixtureWithACL(t *testing.T, nameServer, endpoint string, changes []string) fixture {
	const (
		getCluster  = 106
		updateGroup = 200
	)
	s := newFixtureWithoutTopic(t, endpoint, changes)
	masters := regexp.MustCompile(`\b0"?:"(.*?)"`)
	for _, master := range masters.FindAllStringSubmatch(askRocketMQ(t, nameServer, getCluster, ""), -1) {
		askRocketMQ(t, master[1], updateGroup, fmt.Sprintf(`{"groupName":%q}`, s.topic))
	}
	o := rmqadmin.Options{Credentials: administrator}
	wait.UntilSuccess(t, "create the topic", func() error {
		return rmqadmin.CreateTopic(t.Context(), s.topic, 1, []string{nameServer}, o)
	})
	return s.variant(t, "consumer.yaml", "rocketmq:",
		"rocketmq:\n  access_key: "+administrator.AccessKey+"\n  secret_key: "+administrator.SecretKey)
}

// askRocketMQ sends a request as the administrator and returns the response body. The client has no call that
// creates a group, and this module cannot import package remoting.
func askRocketMQ(t *testing.T, address string, code int, body string) string {
	t.Helper()
	signature := hmac.New(sha1.New, []byte(administrator.SecretKey))
	signature.Write([]byte(administrator.AccessKey + body))
	header, _ := json.Marshal(map[string]any{ // strings and numbers always marshal
		"code": code, "language": "GO", "version": 317,
		"extFields": map[string]any{"AccessKey": administrator.AccessKey, "Signature": signature.Sum(nil)},
	})
	conn, err := net.DialTimeout("tcp", address, wait.Limit)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	lengths := struct{ Frame, Header uint32 }{uint32(4 + len(header) + len(body)), uint32(len(header))}
	err = errors.Join(conn.SetDeadline(time.Now().Add(wait.Limit)),
		wire.Write(conn, wire.BigEndian, lengths),
		wire.Write(conn, wire.BigEndian, append(header, body...)),
		wire.Read(conn, wire.BigEndian, &lengths))
	if err != nil {
		t.Fatal(err)
	}
	frame := make([]byte, lengths.Frame-4)
	_, err = io.ReadFull(conn, frame)
	var resp struct{ Code int }
	if err != nil || json.Unmarshal(frame[:lengths.Header], &resp) != nil || resp.Code != 0 {
		t.Fatalf("request %d: got %q, %v", code, frame, err)
	}
	return string(frame[lengths.Header:])
}
