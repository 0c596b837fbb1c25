package conn

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
)

func TestMasterForKeepsTheDeadlineAfterAFailedLookUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := wrap(t, fakeCluster{stubbed(t, nil), func(string) (*redis.Client, error) {
			time.Sleep(time.Minute)
			return nil, io.EOF
		}})
		if _, err := client.MasterFor(t.Context(), "a"); err != io.EOF {
			t.Errorf("without a deadline: got %v, want EOF", err)
		}
		if _, err := client.MasterFor(within(t, time.Second), "a"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a deadline: got %v, want that it has passed", err)
		}
	})
}

func TestBackoffDoublesWithinTheLimitsOfTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := &Client{settings: clientSettings{minBackoff: time.Second, maxBackoff: 4 * time.Second}}
		for try, limit := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second, 4 * time.Second} {
			start := time.Now()
			ok := client.Backoff(t.Context(), try)
			if took := time.Since(start); !ok || took < limit/2 || took > limit {
				t.Errorf("try %d: got %v after %v, want true after %v to %v", try, ok, took, limit/2, limit)
			}
		}
		if client.Backoff(within(t, time.Millisecond), 0) {
			t.Error("got true after the deadline, want false")
		}
	})
}

// dialing returns a go-redis client of a server in memory. The server hangs up if reply returns "".
func dialing(t *testing.T, reply func(request string) string) *redis.Client {
	serve := func(c net.Conn) {
		defer c.Close()
		request := make([]byte, 4096)
		for n, err := c.Read(request); err == nil; n, err = c.Read(request) {
			text := reply(string(request[:n]))
			if text == "" {
				return
			}
			_, _ = io.WriteString(c, text) // After an error the next read fails, too.
		}
	}
	client := redis.NewClient(&redis.Options{
		Addr: "127.0.0.1:1", Protocol: 2, DisableIdentity: true,
		Dialer: func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go serve(far)
			return near, nil
		},
	})
	t.Cleanup(func() { client.Close() })
	return client
}

// withIdleConns returns a go-redis client that has opened several connections for commands and for pipelines.
func withIdleConns(t *testing.T) *redis.Client {
	client := dialing(t, func(string) string {
		time.Sleep(time.Millisecond)
		return "-ERR unknown command\r\n"
	})
	for range 2 {
		pipe := client.Pipeline()
		pipe.Ping(t.Context())
		go pipe.Exec(t.Context())
		go client.Ping(t.Context())
	}
	time.Sleep(time.Second)
	return client
}

func idleConns(client *redis.Client) uint32 {
	stats := client.PoolStats()
	if stats.PipelineStats == nil {
		return stats.IdleConns
	}
	return stats.IdleConns + stats.PipelineStats.IdleConns
}

func TestIdleConnectionsAreClosedIfNewOnesMayHelp(t *testing.T) {
	for name, c := range map[string]struct {
		err                   error
		succeeded, wantClosed bool
	}{
		"the server is silent":        {err: os.ErrDeadlineExceeded, wantClosed: true},
		"only one call has timed out": {err: os.ErrDeadlineExceeded, succeeded: true},
		"the master was just demoted": {err: replyError("READONLY"), succeeded: true, wantClosed: true},
		"the server is full":          {err: replyError("OOM")},
		"the reply is unknown":        {err: replyError("ERR no")},
	} {
		inBubble(t, name, func(t *testing.T) {
			server := withIdleConns(t)
			client := wrap(t, server)
			if c.succeeded {
				client.Succeeded()
			}
			client.CloseIdleConns("a", c.err)
			if idle := idleConns(server); (idle == 0) != c.wantClosed {
				t.Errorf("got %d idle connections, want closed = %v", idle, c.wantClosed)
			}
		})
	}
}

func TestAClusterClosesOnlyTheConnectionsToTheMasterOfTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master := withIdleConns(t)
		other := withIdleConns(t)
		client := wrap(t, fakeCluster{other, func(name string) (*redis.Client, error) {
			if name == "a" {
				return master, nil
			}
			time.Sleep(time.Minute)
			return nil, io.EOF
		}})
		for _, name := range []string{"a key whose master is not found", "a"} {
			start := time.Now()
			client.CloseIdleConns(name, replyError("READONLY"))
			if took := time.Since(start); took > 100*time.Millisecond {
				t.Errorf("%s: took %v, want at most 100ms", name, took)
			}
			time.Sleep(2 * time.Minute)
		}
		if idleConns(master) != 0 || idleConns(other) == 0 {
			t.Errorf("got %d and %d idle connections, want none and some", idleConns(master), idleConns(other))
		}
	})
}

func TestOnlyAServerThatRespondsToPingHangsUpAtHello(t *testing.T) {
	const ok = "+OK\r\n"
	for name, c := range map[string]struct {
		err         error
		ping, hello string
		want        bool
	}{
		"a proxy closed the connection": {io.EOF, ok, "", true},
		"a proxy reset the connection":  {syscall.ECONNRESET, ok, "", true},
		"the call failed otherwise":     {os.ErrDeadlineExceeded, ok, "", false},
		"the server expects TLS":        {io.EOF, "", "", false},
		"the server has recovered":      {io.EOF, ok, ok, false},
		"the reply to HELLO never ends": {io.EOF, ok, "+", false},
	} {
		inBubble(t, name, func(t *testing.T) {
			client := wrap(t, dialing(t, func(request string) string {
				if strings.Contains(request, "HELLO") {
					return c.hello
				}
				return c.ping
			}))
			if got := client.HangsUpAtHello(t.Context(), c.err); got != c.want {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

func TestAServerThatIsDownDoesNotHangUpAtHello(t *testing.T) {
	t.Parallel()
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	if probeHello(t.Context(), &redis.Options{Dialer: refuse}) {
		t.Error("got true, want false")
	}
}
