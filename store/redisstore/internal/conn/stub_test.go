package conn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
)

// stub is a go-redis hook that handles each round trip instead of the server.
type stub func(context.Context, []redis.Cmder) error

func (stub) DialHook(next redis.DialHook) redis.DialHook { return next }

func (s stub) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error { return s(ctx, []redis.Cmder{cmd}) }
}

func (s stub) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return redis.ProcessPipelineHook(s)
}

// slow returns a stub whose round trips take d, whatever their context says.
func slow(d time.Duration) stub {
	return func(context.Context, []redis.Cmder) error {
		time.Sleep(d)
		return nil
	}
}

// readTimeout is that of stubbed clients.
const readTimeout = time.Second

// stubbed returns a go-redis client that does no I/O and ignores deadlines.
func stubbed(t *testing.T, s stub) *redis.Client {
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", ReadTimeout: readTimeout})
	t.Cleanup(func() { client.Close() })
	client.AddHook(s)
	return client
}

// fakeCluster is a client that finds the master for a key.
type fakeCluster struct {
	*redis.Client
	master func(name string) (*redis.Client, error)
}

func (f fakeCluster) MasterForKey(_ context.Context, name string) (*redis.Client, error) {
	return f.master(name)
}

// wrap returns a Client whose goroutines end with the test.
func wrap(t *testing.T, client redis.UniversalClient) *Client {
	t.Helper()
	c, err := New(client, 30*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Wait(context.Background()) }) // Only the context could fail it.
	return c
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// inBubble runs a subtest under fake time.
func inBubble(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

func get(name string) redis.Cmder { return redis.NewCmd(context.Background(), "get", name) }
