package conn

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

func TestSettingsAreReadFromBothKindsOfClient(t *testing.T) {
	t.Parallel()
	want := clientSettings{
		server: "127.0.0.1:1", contextTimeout: true, maxDistant: 3, read: 1, write: 2, retries: 7, minBackoff: 4, maxBackoff: 5,
	}
	single := redis.NewClient(&redis.Options{
		Addr: "127.0.0.1:1", ContextTimeoutEnabled: true, PoolSize: 9, MaxActiveConns: 6, ReadTimeout: 1, WriteTimeout: 2,
		MaxRetries: 7, MinRetryBackoff: 4, MaxRetryBackoff: 5,
	})
	defer single.Close()
	if got, err := settingsOf(single); got != want || err != nil {
		t.Errorf("plain client: got %+v, %v, want %+v", got, err, want)
	}

	want.server = ""
	want.cluster = true
	cluster := redis.NewClusterClient(&redis.ClusterOptions{
		ContextTimeoutEnabled: true, PoolSize: 9, MaxActiveConns: 6, ReadTimeout: 1, WriteTimeout: 2,
		MaxRedirects: 7, MinRetryBackoff: 4, MaxRetryBackoff: 5,
	})
	defer cluster.Close()
	if got, err := settingsOf(cluster); got != want || err != nil {
		t.Errorf("cluster client: got %+v, %v, want %+v", got, err, want)
	}
}

func TestAllTriesFitIntoAThirdOfTheLease(t *testing.T) {
	t.Parallel()
	type limits struct {
		timeout    time.Duration
		retries    int
		background bool
	}
	const s = time.Second
	for name, c := range map[string]struct {
		deadlines bool
		read      time.Duration
		retries   int
		want      limits
	}{
		"the client's own tries fit":      {true, s, 8, limits{s, 8, false}},
		"one long try fits":               {true, 9 * s, 0, limits{9 * s, 0, false}},
		"the client ignores deadlines":    {false, s, 8, limits{s, 8, true}},
		"the tries take exactly a third":  {true, s, 9, limits{s, 3, true}},
		"the read timeout is too long":    {true, 3 * s, 3, limits{2 * s, 3, true}},
		"fewer tries get more time each":  {true, time.Minute, 0, limits{5 * s, 0, true}},
		"the client has no read timeout":  {true, 0, 3, limits{2 * s, 3, true}},
		"the time of all tries overflows": {true, 1 << 62, 3, limits{2 * s, 3, true}},
	} {
		l := clientSettings{contextTimeout: c.deadlines, read: c.read, retries: c.retries}.fitted(30 * s)
		if got := (limits{l.timeout, l.retries, l.background}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestBatchesTakeNoMoreConnectionsThanTheClientKeepsOpen(t *testing.T) {
	t.Parallel()
	for idle, want := range map[int]int{0: 10, 2: 2, 15: 10} {
		for _, addrs := range [][]string{{"127.0.0.1:1"}, {"127.0.0.1:1", "127.0.0.1:2"}} {
			client := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: addrs, PoolSize: 20, MaxIdleConns: idle})
			defer client.Close()
			if got, err := settingsOf(client); err != nil || got.maxDistant != want {
				t.Errorf("%T with MaxIdleConns %d: got %d, %v, want %d", client, idle, got.maxDistant, err, want)
			}
		}
	}
}
