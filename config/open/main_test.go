package open_test

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
)

// The tests that connect to a store or a broker are in test/config, because this module lacks some of the drivers.

const secret = "hunter2-very-secret"

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))
	open.LogTo(nil)
	code := m.Run()
	if strings.Contains(logged.String(), secret) {
		fmt.Fprintln(os.Stderr, "FAIL: the log shows a secret:\n"+logged.String())
		code = 1
	}
	os.Exit(code)
}

// logged is all that is logged by this process.
var logged buffer

type buffer struct {
	mu   sync.Mutex // guards text
	text strings.Builder
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// configured is a valid configuration that nobody connects to.
func configured() config.Config {
	c := config.Default()
	c.Application = "open-test"
	c.RocketMQ.NameServers = []string{"127.0.0.1:1"}
	c.RocketMQ.Group = "open-test"
	c.RocketMQ.ConsumeFrom = "first"
	c.Store.Redis.Addrs = []string{"127.0.0.1:1"}
	c.Topics = []config.Topic{{Name: "orders", Key: "keys"}}
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
