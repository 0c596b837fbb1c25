package redisstore_test

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// sendLossHeartbeat sends a heartbeat that reports a suspected loss, for an application with special characters in its
// name.
func sendLossHeartbeat(t *testing.T, s opened) []store.HeartbeatReply {
	t.Helper()
	p := store.Heartbeat{Application: "a:b{c}", Node: store.NewOwner(), Number: 1, LossSuspected: true}
	beats, err := s.Heartbeat(within(t, ample), p)
	if err != nil {
		t.Errorf("heartbeat: %v", err)
	}
	return beats
}

func TestHeartbeatsExpireAndAreNotRecords(t *testing.T) {
	t.Parallel()
	for kind, c := range map[string]struct {
		open   func(testing.TB, redis.UniversalClient) opened
		prefix string
	}{
		"native": {open, prefix},
		"shared": {func(t testing.TB, c redis.UniversalClient) opened { return openCompat(t, c) }, "dedup-monitor:"},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			client := private(t)
			sendLossHeartbeat(t, c.open(t, client))
			lives := map[time.Duration]int{}
			for _, name := range client.Keys(t.Context(), "*").Val() {
				tag, _, _ := strings.Cut(strings.TrimPrefix(name, c.prefix), "}")
				if !strings.HasPrefix(name, c.prefix+"{") || strings.Contains(tag, ":") {
					t.Errorf("%s could be the name of a record", name)
				}
				lives[client.PTTL(t.Context(), name).Val().Round(time.Minute)]++
			}
			if len(lives) != 2 || lives[settings.HeartbeatRetention] != 1 || lives[settings.SuspectedLossRetention] != 1 {
				t.Errorf("got names that live for %v, want one for %v and one for %v", lives, settings.HeartbeatRetention, settings.SuspectedLossRetention)
			}
		})
	}
}

// timeRejecter is a connection to a proxy that does not know the TIME command, but lets scripts through.
type timeRejecter struct{ net.Conn }

func (c timeRejecter) Write(p []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(p, []byte("\r\ntime\r\n"), []byte("\r\nnope\r\n")))
}

func TestAHeartbeatShowsALossWithoutTheTimeCommand(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		args    []string
		hasTime bool
	}{
		"a proxy rejects it":    {nil, true},
		"the server rejects it": {[]string{"--rename-command", "TIME", ""}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client := connect(t, testserver.Redis(t, c.args...).Addr(), func(o *redis.Options) {
				o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
					conn, err := new(net.Dialer).DialContext(ctx, network, addr)
					return timeRejecter{conn}, err
				}
			})
			s := open(t, client)
			p := store.Heartbeat{Application: "app", Node: store.NewOwner()}
			heartbeat := func(before int64) {
				t.Helper()
				p.Number++
				got, err := s.Heartbeat(within(t, ample), p)
				if err != nil || len(got) != 1 || got[0].Before != before || got[0].Time.IsZero() == c.hasTime {
					t.Fatalf("got %+v, %v, want the number %d, with a time: %t", got, err, before, c.hasTime)
				}
			}
			heartbeat(0)
			heartbeat(1)
			client.FlushAll(t.Context())
			heartbeat(0)
		})
	}
}

func TestUnresponsiveMasterIsSkipped(t *testing.T) {
	t.Parallel()
	c := testserver.Cluster(t, 2, 0)
	s := open(t, connectCluster(t, c.Addrs()[0], nil))
	p := store.Heartbeat{Application: "app", Node: store.NewOwner(), Number: 1}
	if beats, err := s.Heartbeat(within(t, ample), p); err != nil || len(beats) != 2 || beats[0].Run == beats[1].Run {
		t.Fatalf("got %+v, %v, want the beats of two masters", beats, err)
	}
	c.Masters[1].Pause()
	defer c.Masters[1].Resume()
	p.Number = 2
	beats, err := s.Heartbeat(within(t, 500*time.Millisecond), p)
	if err == nil || store.ErrorClassOf(err) == store.NotRetryable || !strings.Contains(err.Error(), c.Masters[1].Addr()) {
		t.Errorf("got %v, want an error that mentions the silent master", err)
	}
	if len(beats) != 1 || beats[0].Server != c.Masters[0].Addr() || beats[0].Before != 1 {
		t.Errorf("got %+v, want the beat of the other one", beats)
	}
}

func TestAHeartbeatFollowsASlotThatIsMoving(t *testing.T) {
	t.Parallel()
	c := testserver.Cluster(t, 2, 0)
	m := newMover(t, c)
	client := connectCluster(t, c.Addrs()[0], nil)
	s := open(t, client)
	p := store.Heartbeat{Application: "app", Node: store.NewOwner(), Number: 1}
	heartbeat := func() {
		t.Helper()
		beats, err := s.Heartbeat(within(t, ample), p)
		if err != nil || len(beats) != 2 || beats[0].Before != p.Number-1 || beats[0].Server != c.Masters[0].Addr() {
			t.Errorf("got %+v, %v, want both masters, the first to remember %d", beats, err, p.Number-1)
		} else if beats[0].Time.IsZero() {
			t.Error("got no time from the first master")
		}
		p.Number++
	}
	heartbeat()
	const slot = 0 // the first master's heartbeats are there
	m.set(1, slot, "importing", m.ids[0])
	m.set(0, slot, "migrating", m.ids[1])
	for m.moveKeys(0, 1, slot) {
	}
	heartbeat()
	heartbeat()
}
