package connect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect/configfile"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// NewRedis returns a Redis client and a store that uses the client. It does not connect yet.
func NewRedis(c config.Redis, minLease time.Duration) (redis.UniversalClient, *redisstore.Store, error) {
	options, err := clientOptions(c)
	if err != nil {
		return nil, nil, fmt.Errorf("store.redis.tls: %w", err)
	}
	var client redis.UniversalClient
	if c.Cluster {
		client = redis.NewClusterClient(options.Cluster())
	} else {
		client = redis.NewUniversalClient(options)
	}
	newStore := redisstore.New
	if c.JavaCompatible {
		newStore = redisstore.NewJavaCompatible
	}
	s, err := newStore(client, redisstore.Options{
		Prefix:        c.Prefix,
		MinLease:      minLease,
		AllowEviction: c.AllowEviction,
		NoInfo:        c.NoInfo,
		Compact:       c.Compact,
	})
	if err != nil {
		return nil, nil, errors.Join(err, client.Close())
	}
	return client, s, nil
}

// clientOptions returns the options of the Redis client. It sets three retries, the number that validation assumes
// when it compares the read timeout with the lease. Each try dials only once, so that a refused connection is
// reported as such and not as a timeout.
func clientOptions(c config.Redis) (*redis.UniversalOptions, error) {
	encryption, err := c.TLS.Config()
	if err != nil {
		return nil, err
	}
	o := &redis.UniversalOptions{
		Addrs:                 c.Addrs,
		Username:              c.Username,
		Password:              c.Password.Reveal(),
		DB:                    c.DB,
		MasterName:            c.Sentinel.MasterName,
		SentinelUsername:      c.Sentinel.Username,
		SentinelPassword:      c.Sentinel.Password.Reveal(),
		TLSConfig:             encryption,
		PoolSize:              c.PoolSize,
		DialTimeout:           c.DialTimeout,
		ReadTimeout:           c.ReadTimeout,
		WriteTimeout:          c.ReadTimeout,
		ContextTimeoutEnabled: true,
		Protocol:              2, // RESP3 costs more and gives nothing here
		MaxRetries:            3,
		MaxRedirects:          3,
		DialerRetries:         1,
	}
	if password, follows := configfile.Follow(&c, c.PasswordFile, o.Password, configfile.WholeText); follows {
		o.CredentialsProvider = func() (string, string) { return c.Username, password() } // not used for the sentinels
	}
	if c.Cluster {
		o.MaxRetries = 0 // the cluster client retries through MaxRedirects; both would multiply
	}
	if o.MasterName != "" {
		// go-redis applies DialTimeout to each connection, but also to its whole search for the master. It makes two
		// rounds of tries at the sentinel that it has used so far, and only the third round goes to the others.
		o.Dialer = redis.NewDialer(&redis.Options{DialTimeout: c.DialTimeout, TLSConfig: encryption})
		o.DialTimeout = 3 * time.Duration(o.MaxRetries+1) * (c.DialTimeout + c.ReadTimeout)
	}
	return o, nil
}

// PingRedis returns an error if Redis cannot be reached or rejects the credentials.
func PingRedis(ctx context.Context, client redis.UniversalClient, s *redisstore.Store, encrypted bool) error {
	err := client.Ping(ctx).Err()
	switch {
	case err == nil, both(hasText("NOPERM "), hasText("'ping'"))(err): // consumers do not need PING permission
		return nil
	case hungUp(err):
		err = s.Check(ctx) // it recognizes a proxy that go-redis cannot use
	}
	return ExplainRedis(err, encrypted)
}

var redisHints = []hint{
	{both(sentinelsUnreachable, hasText("NOAUTH ", "WRONGPASS ", "ERR AUTH ", "ERR invalid password")),
		"sentinel.password", "the sentinels rejected the username or password"},
	{both(sentinelsUnreachable, hasText(redis.Nil.Error())),
		"sentinel.master_name", "the sentinels do not recognize this master"},
	{hasText("unknown command 'eval", "unknown command `eval", "unknown command 'select", "unknown command `select"),
		"sentinel.master_name", "if the server is a sentinel, set this to the name of its master"},
	{hasText("READONLY "), "addrs", "the server is a replica: list the master, or list the sentinels and set " +
		"sentinel.master_name"},
	{redisProblem("maxmemory-policy"), "allow_eviction", "the server may drop records when its memory is full"},
	{redisProblem("INFO"), "no_info", "set this to true for a server that does not support INFO"},
	{redisProblem("client"), "cluster", "the server belongs to a cluster: set this to true"},
	{hungUp, "tls.enabled", "the server closed the connection: either only one side uses TLS, or it is a proxy whose " +
		"Redis is down"},
}

// ExplainRedis prefixes a Redis error with the configuration section or key to check. It returns nil if err is nil.
func ExplainRedis(err error, encrypted bool) error {
	hints := slices.Clone(redisHints)
	if encrypted { // A server without TLS reads the handshake as the start of a long command, and never responds.
		hints = append(hints,
			hint{is(context.DeadlineExceeded), "tls.enabled", "no response: the server is down or does not use TLS"})
	}
	return explained("store.redis", err, hints...)
}
