package e2e

import (
	"os"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// brokerKind is the broker on which a test plays its tests.
type brokerKind string

const (
	realBroker brokerKind = "real"    // skips the test where there is none
	inProcess  brokerKind = "rmqtest" // always there, with delay levels of milliseconds
)

// full selects the long form of the tests: both brokers, whole matrices and more orders.
var full = os.Getenv("DEDUP_TEST_FULL") == "1"

// sized returns usual, or long if DEDUP_TEST_FULL is 1.
func sized(usual, long int) int {
	if full {
		return long
	}
	return usual
}

func skipUnlessFull(t *testing.T, why string) {
	t.Helper()
	if !full {
		t.Skipf("SKIPPED: %s; set DEDUP_TEST_FULL=1 to run it", why)
	}
}

// onBrokers runs a test on the real broker if there is one, and otherwise on rmqtest.
func onBrokers(t *testing.T, test func(*testing.T, brokerKind)) {
	if os.Getenv("DEDUP_TEST_NAMESRV") == "" && os.Getenv("DEDUP_TEST_STRICT") != "1" {
		runOn(t, inProcess, test)
		return
	}
	runOn(t, realBroker, test)
}

// onRmqtest runs a test on rmqtest. That is enough where the test relies only on broker behaviour that rmqtest's
// contract tests or the suite in internal/testkit/brokertest check on real brokers.
func onRmqtest(t *testing.T, test func(*testing.T, brokerKind)) { runOn(t, inProcess, test) }

// runOn runs a test on its usual broker, or on both if DEDUP_TEST_FULL is 1.
func runOn(t *testing.T, usual brokerKind, test func(*testing.T, brokerKind)) {
	t.Parallel()
	for _, on := range []brokerKind{realBroker, inProcess} {
		if on == usual || full {
			t.Run(string(on), func(t *testing.T) {
				t.Parallel()
				test(t, on)
			})
		}
	}
}

// scaled is d, or a part of it where the delay levels are short.
func (on brokerKind) scaled(d time.Duration) time.Duration {
	if on == inProcess {
		return d / 4
	}
	return d
}

// longLease is longer than what the broker would choose for a first retry. A busy
// machine renews it early enough on both.
func (on brokerKind) longLease() time.Duration {
	if on == inProcess {
		return lease
	}
	return 5 * time.Second
}

// findServers finds the servers of the environment's stage. In process the records are in
// memory.
func (s *testEnv) findServers() {
	s.t.Helper()
	if s.brokerKind == realBroker {
		s.NameServer = testserver.Shared(s.t, "DEDUP_TEST_NAMESRV")
		s.Levels = pushtest.BrokerLevels()
		s.keepRecordsIn(testserver.Shared(s.t, "DEDUP_TEST_REDIS"))
		return
	}
	s.rmq = rmqtest.Start(s.t)
	s.NameServer = s.rmq.NameServer()
	s.Levels = s.rmq.DelayLevels()
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		s.t.Fatal(err)
	}
	s.records = records
}

// needRedis returns the address of the Redis with the environment's records, a private
// one in process.
func (s *testEnv) needRedis() string {
	s.t.Helper()
	if s.brokerKind == inProcess {
		s.Redis = testserver.Redis(s.t).Addr()
	}
	return s.Redis
}
