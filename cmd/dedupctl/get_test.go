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

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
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
	wantOutput := func(command string, firstLookup time.Duration, want string) {
		t.Helper()
		delay := sync.OnceFunc(func() { time.Sleep(firstLookup) })
		net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
			delay()
			return nil, os.ErrDeadlineExceeded
		}}
		var stdout, stderr strings.Builder
		run(t.Context(), append(strings.Fields(command), "-c", file), nil, &stdout, &stderr, nil)
		if !strings.Contains(stdout.String(), want) {
			t.Errorf("%s: got\n%s%s\nwant %q", command, &stdout, &stderr, want)
		}
	}
	const get = "get billing:orders::A1 --body --timeout 10s"
	wantOutput(get, 11*time.Second, "seven apples")

	// If a replay is pending, get opens the broker earlier, to find out whether that message is still waiting.
	broker.RejectRequests(remoting.GetConnections, -1, remoting.SystemError) // The replay then needs no consumer.
	wantOutput("replay billing:orders::A1 --force --wait 0 --yes --reason test", 0, "not yet run")
	wantOutput(get, 11*time.Second, "not yet run\n")
}
