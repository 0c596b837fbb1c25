//go:build unix

package dedupctl

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
)

// startDevBroker starts a broker with the topic orders, which has one queue. The sample gettingstarted tests it, too.
func startDevBroker(t *testing.T) (_ *process, address string) {
	t.Helper()
	p := call(t, nil, "dev-broker", "--port", "0")
	p.says(t, "Ctrl-C")
	address = regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(p.stderr.String())
	wait.UntilSuccess(t, "create the topic", func() error {
		return rmqadmin.CreateTopic(t.Context(), "orders", 1, []string{address}, rmqadmin.Options{})
	})
	return p, address
}

func TestDevBrokerRejectsBusyPortAndStopsOnCtrlC(t *testing.T) {
	t.Parallel()
	first, address := startDevBroker(t)
	_, port, _ := strings.Cut(address, ":")
	_, stderr := once(t, 1, "dev-broker", "--port", port)
	matches(t, stderr, "port "+port+" is already in use.*--port")
	first.signal(t, os.Interrupt)
	first.exits(t, 0)
}

func TestDevBrokerReportsGroupMembers(t *testing.T) {
	t.Parallel()
	_, address := startDevBroker(t)
	s := fixture{file: file(t, fmt.Sprintf(`
rocketmq: {name_servers: [%q], group: billing}
store: {type: sqlite, sqlite: {file: %q}}
topics: [{name: orders, key: keys}]`, address, filepath.Join(t.TempDir(), "dedup.db")))}
	c := call(t, nil, "consume", "-c", s.file, "--exec", "true")
	c.says(t, consuming)
	s.awaitOutput(t, "doctor --verbose", `ok +group: the member count of billing is 1\b`, `ok +subscriptions`)
	c.signal(t, os.Interrupt)
	c.exits(t, 0)
	s.awaitOutput(t, "doctor", `note +group: the member count of billing is 0\b`)
}

// The default of package rmqtest would bring the retry after 10 milliseconds.
func TestTheDevBrokerRetriesNoSoonerThanRocketMQ(t *testing.T) {
	t.Parallel()
	tier.Require(t, tier.Full)
	_, address := startDevBroker(t)
	once(t, 0, "produce", "--name-server", address, "--topic", "orders", "--key", "A1")
	start := time.Now()
	c := call(t, nil, "consume", "--exec", "echo ran; exit 1", "-c", file(t, fmt.Sprintf(`
rocketmq: {name_servers: [%q], group: billing}
store: {type: memory}
topics: [{name: orders}]`, address)))
	wait.Until(t, "the message is retried", func() bool { return strings.Count(c.stdout.String(), "ran") >= 2 })
	if got := time.Since(start); got < 10*time.Second {
		t.Errorf("got the retry after %v, want 10s or more", got)
	}
}

func TestEachLineOfAFileFromWindowsIsOneMessage(t *testing.T) {
	t.Parallel()
	_, address := startDevBroker(t)
	args := []string{"produce", "--name-server", address, "--topic", "orders", "--lines"}
	once(t, 0, append(args, file(t, inUTF16("订单4\r\n")))...)
	_, stderr := once(t, 0, "produce", "--name-server", address, "--topic", "orders", "--key", "K", "--file",
		file(t, "\ufeffA5"))
	matches(t, stderr, "byte order mark, which is kept")
	stdout, stderr := once(t, 0, append(args, file(t, "\ufeffA1\r\n\r\n A2 \r\n \nA3"))...)
	if stdout != "sent=3\n" || stderr != "" {
		t.Errorf("got %q and %q, want sent=3 and no warning", stdout, stderr)
	}
	c := call(t, nil, "consume", "--exec", `echo "<$(cat)>"`, "-c", file(t, fmt.Sprintf(`
rocketmq: {name_servers: [%q], group: billing}
store: {type: memory}
topics: [{name: orders}]`, address)))
	for _, want := range []string{"<A1>", "< A2 >", "<A3>", "<订单4>", "<\ufeffA5>"} {
		wait.Until(t, "the command gets "+want, func() bool { return strings.Contains(c.stdout.String(), want) })
	}
}
