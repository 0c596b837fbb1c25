//go:build unix

package dedupctl

import (
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
)

func TestTheKeyGoesWhereTheConfigurationLooksForIt(t *testing.T) {
	t.Parallel()
	for key, flags := range map[string][]string{
		"keys":                nil,
		"property:ORDER_ID":   nil,
		"json:key":            nil,
		"'{tag}/{json:o.no}'": {"-tag", "paid", "-body", `{"o":{"no":"{key}"}}`},
	} {
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			s := newFixture(t, "key: keys", "key: "+key)
			p := call(t, nil, append([]string{"produce", "-config", s.file, "-topic", s.topic, "-key", "A1"}, flags...)...)
			p.exits(t, 0)
			if strings.Contains(p.stderr.String(), "key") {
				t.Errorf("got %q, want no warning", &p.stderr)
			}
			c := s.consume(t, `echo "$DEDUP_KEY" >got`)
			wait.Until(t, "the command runs", func() bool { return s.read("got") != "" })
			want := "A1\n"
			if flags != nil {
				want = "paid/A1\n"
			}
			if got := s.read("got"); got != want {
				t.Errorf("got the key %q, want %q", got, want)
			}
			c.signal(t, syscall.SIGTERM)
			c.exits(t, 0)
		})
	}
}

func TestProduceNeedsNoFile(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, s fixture) {
		flag := "--name-server"
		variable := "DEDUP_ROCKETMQ_NAME_SERVERS="
		if s.broker == "Kafka" {
			flag = "--kafka"
			variable = "DEDUP_KAFKA_BROKERS="
		}
		flags, account := s.addresses(t)
		address := flags[slices.Index(flags, flag)+1]
		call(t, account, "produce", "--topic", s.topic, "--key", "A", flag, address).exits(t, 0)
		call(t, append(account, variable+address), "produce", "--topic", s.topic, "--key", "B").exits(t, 0)
		s.consume(t, `echo $DEDUP_KEY >>got`)
		wait.Until(t, "both messages run", func() bool { return slices.Equal(sortedLines(s.read("got")), []string{"A", "B"}) })
	})
}

func TestKeyThatConsumersWillNotFindLogsWarning(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ body, want string }{
		{"no JSON", "the body is not JSON"},
		{`{"other":"{key}"}`, "json:order.no matches nothing"},
	} {
		s := newFixture(t, "key: keys", "key: json:order.no")
		p := call(t, nil, "produce", "-config", s.file, "-topic", s.topic, "-key", "A1", "-body", row.body)
		p.exits(t, 0)
		if !strings.Contains(p.stderr.String(), row.want) {
			t.Errorf("%s: got %q, want it to say %q", row.body, &p.stderr, row.want)
		}
	}
}

func TestABodyFromAFileArrivesAsItIs(t *testing.T) {
	t.Parallel()
	body := "{key}\x00\xff\n" + strings.Repeat("long", 100_000)
	s := newFixture(t)
	s.produce(t, "A1", "-file", s.write(t, "body", body))
	c := s.consume(t, `cat >part && mv part got`)
	wait.Until(t, "the command runs", func() bool { return s.read("got") != "" })
	if s.read("got") != body {
		t.Error("the command did not get the file's content")
	}
	c.signal(t, syscall.SIGTERM)
	c.exits(t, 0)
}

func TestFailuresToSend(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	p := call(t, nil, "produce", "-config", s.file, "-topic", s.topic, "-key", "A1",
		"-file", filepath.Join(s.dir, "nowhere"))
	p.exits(t, 1)
	if !strings.Contains(p.stderr.String(), "nowhere") || p.stdout.String() != "" {
		t.Errorf("got %q and %q, want an error that includes the file name", &p.stdout, &p.stderr)
	}
	large := make([]byte, 5<<20)                   // more than a broker takes, even compressed
	_, _ = rand.NewChaCha8([32]byte{}).Read(large) // it cannot fail
	p = call(t, nil, "produce", "-config", s.file, "-topic", s.topic, "-key", "A1",
		"-file", s.write(t, "body", string(large)))
	p.exits(t, 1)
	if got := p.stdout.String(); got != "sent=0 distinct=0 resent=0\n" {
		t.Errorf("got %q, want a summary of nothing", got)
	}
}

func TestAWrongNameServerIsReported(t *testing.T) {
	t.Parallel()
	_, stderr := once(t, 1, "produce", "-config", file(t, valid), "-topic", "orders", "-key", "A1")
	if !strings.Contains(stderr, "name server 127.0.0.1:1") ||
		!strings.Contains(stderr, "127.0.0.1:1") || strings.Contains(stderr, "route") {
		t.Errorf("got %q, want it to name the server and no route", stderr)
	}
	if strings.Contains(stderr, "not in the configuration") {
		t.Errorf("got %q, want no warning about the topic", stderr)
	}
}

func TestABrokerIsNotMistakenForANameServer(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	request := &remoting.Command{Code: remoting.GetRoute, ExtFields: map[string]string{"topic": s.topic}}
	response, err := remoting.Caller{}.Ask(t.Context(), s.address, request)
	if err != nil {
		t.Fatal(err)
	}
	route, err := remoting.ParseRoute(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	config := file(t, strings.Replace(s.read("consumer.yaml"), s.address, route.Master(route.Queues[0].Broker), 1))
	for _, line := range []string{"produce -key A1 -topic " + s.topic, "consume -exec true", "stuck", "doctor"} {
		out, err := exec.CommandContext(t.Context(), binary, append(strings.Fields(line), "-c", config)...).CombinedOutput()
		text := strings.Join(strings.Fields(string(out)), " ")
		if err == nil || !strings.Contains(text, "not a name server") || strings.Contains(text, "check the acc") {
			t.Errorf("%s: got %v and %s, want it to fail because that is not a name server", line, err, out)
		}
	}
}

func TestUnconfiguredTopicLogsWarning(t *testing.T) {
	t.Parallel()
	_, stderr := once(t, 1, "produce", "-config", file(t, valid), "-topic", "oders", "-key", "A1")
	if !strings.Contains(stderr, "topic oders is not in the configuration: its consumers only subscribe to orders") {
		t.Errorf("got %q, want a warning", stderr)
	}
}

func TestDefaultKeyLogsNoWarning(t *testing.T) {
	t.Parallel()
	s := newFixture(t, "key: keys", "key: default")
	p := call(t, nil, "produce", "-config", s.file, "-topic", s.topic, "-key", "A1")
	p.exits(t, 0)
	if got := p.stderr.String(); strings.Contains(got, "dedupctl: ") {
		t.Errorf("got %q, want no warning", got)
	}
}

func TestTheBodyMayComeFromStandardInput(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	in, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	if _, err := out.WriteString("from a pipe"); err != nil {
		t.Fatal(err)
	}
	out.Close()
	p := prepare([]string{"produce", "-config", s.file, "-topic", s.topic, "-key", "A1", "-file", "-"})
	p.Stdin = in
	p.start(t)
	p.exits(t, 0)
	c := s.consume(t, `cat >part && mv part got`)
	wait.Until(t, "the command runs", func() bool { return s.read("got") != "" })
	if got := s.read("got"); got != "from a pipe" {
		t.Errorf("got %q, want what was piped in", got)
	}
	c.signal(t, syscall.SIGTERM)
	c.exits(t, 0)
}

func TestTLSToAPlainServerIsReported(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	plain := httptest.NewServer(nil)
	defer plain.Close()
	env := []string{"DEDUP_ROCKETMQ_TLS=true", "DEDUP_ROCKETMQ_NAME_SERVERS=" + plain.Listener.Addr().String()}
	for _, line := range []string{"consume --exec true", "produce --key K --topic " + s.topic} {
		p := call(t, env, append(strings.Fields(line), "-c", s.file)...)
		p.exits(t, 1)
		matches(t, p.stderr.String(), "TLS handshake")
	}
}
