package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
)

// The test is not parallel, because it replaces the process's DNS resolver.
func TestASlowLookupOfOneNameServerLeavesTimeForTheSearch(t *testing.T) {
	tier.Require(t, tier.Full)
	broker := rmqtest.Start(t, rmqtest.Options{})
	file := filepath.Join(t.TempDir(), "c.yaml")
	settings := fmt.Sprintf("rocketmq: {name_servers: [%q, silent.invalid:9876], group: billing}\n"+
		"store: {redis: {addrs: [%q]}}\ntopics: [{name: orders, key: keys}]", broker.NameServer(), testserver.Redis(t).Addr())
	err := errors.Join(
		os.WriteFile(file, []byte(settings), 0o600),
		broker.CreateTopic("orders", 1),
		broker.Produce("orders", primitive.NewMessage("orders", []byte("seven apples")).WithKeys([]string{"A1"})),
	)
	if err != nil {
		t.Fatal(err)
	}

	original := net.DefaultResolver
	defer func() { net.DefaultResolver = original }()
	outlastTheSearch := sync.OnceFunc(func() { time.Sleep(11 * time.Second) })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		outlastTheSearch()
		return nil, os.ErrDeadlineExceeded
	}}

	var stdout, stderr strings.Builder
	run(t.Context(), []string{"get", "billing:orders::A1", "--body", "--timeout", "10s", "-c", file}, nil, &stdout, &stderr, nil)
	if !strings.Contains(stdout.String(), "seven apples") {
		t.Errorf("got\n%s%s\nwant the message from the other name server", &stdout, &stderr)
	}
}
