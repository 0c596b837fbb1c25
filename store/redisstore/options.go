package redisstore

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/settings"
)

// Options are the settings of a [Store]. The zero value uses the defaults.
type Options struct {
	// Prefix begins the name of every record. Stores with different prefixes
	// do not share records. Letters, digits and _ . : / - only. Default "dedup:".
	Prefix string

	// MinLease is the shortest lease that your policies set. New returns an error if
	// the client may wait longer than a third of it for one answer, because leases
	// are renewed that often. Claims with a shorter lease still work. Default 30 s.
	MinLease time.Duration

	// AllowEviction makes Check accept a server that removes records when its
	// memory is full. Keys whose records were removed run again.
	AllowEviction bool

	// NoPipelining sends every call alone, with its caller's context. Set it if a
	// hook of your client must see single commands, or values of the context. By
	// default concurrent calls are sent together, which costs less. Renewals and
	// batches are always sent together.
	NoPipelining bool
}

// ClientOptions returns client options for the server at address, host:port, that
// [New] accepts. Add what your server needs, such as Username, Password and TLSConfig.
func ClientOptions(address string) *redis.Options {
	return &redis.Options{
		Addr:                  address,
		ContextTimeoutEnabled: true,                      // calls end with their context's deadline
		ReadTimeout:           settings.RedisReadTimeout, // × (MaxRetries + 1) must be below a third of the lease
		DialerRetries:         1,                         // otherwise a refused connection is reported as a missed deadline
		Protocol:              2,                         // with RESP3 the client checks for push messages before every reply
	}
}

func (o Options) withDefaults() Options {
	o.Prefix = cmp.Or(o.Prefix, settings.RedisPrefix)
	o.MinLease = cmp.Or(o.MinLease, 30*time.Second)
	return o
}

var prefixPattern = regexp.MustCompile(`^[A-Za-z0-9_.:/-]{1,64}$`)

func (o Options) validate() error {
	var errs []error
	if !prefixPattern.MatchString(o.Prefix) {
		errs = append(errs, fmt.Errorf(
			"Options.Prefix is %q, want 1 to 64 of letters, digits and _ . : / -", o.Prefix))
	}
	if o.MinLease < time.Millisecond {
		errs = append(errs, fmt.Errorf("Options.MinLease is %v, want 1 ms or more, or 0 for 30 s", o.MinLease))
	}
	return errors.Join(errs...)
}

// clientSettings holds the options of a go-redis client that affect timeouts, retries and routing.
type clientSettings struct {
	server                 string // host:port, or "" for a cluster
	cluster                bool
	contextTimeout         bool
	read, write            time.Duration
	retries                int
	retriesOption          string // the name of the client's option for retries, for error messages
	minBackoff, maxBackoff time.Duration
	readsFromReplicas      bool
}

// settingsOf reads the options of a client. go-redis has already applied its defaults, so a timeout of 0 means
// "off", and a negative timeout means that no deadline is ever set on the connection.
func settingsOf(client redis.UniversalClient) (clientSettings, error) {
	if v := reflect.ValueOf(client); client == nil || v.Kind() == reflect.Pointer && v.IsNil() {
		return clientSettings{}, errors.New("client is nil")
	}
	switch c := client.(type) {
	case interface{ Options() *redis.Options }:
		o := c.Options()
		return clientSettings{
			server:         o.Addr,
			contextTimeout: o.ContextTimeoutEnabled, read: o.ReadTimeout, write: o.WriteTimeout,
			retries: o.MaxRetries, retriesOption: "MaxRetries",
			minBackoff: o.MinRetryBackoff, maxBackoff: o.MaxRetryBackoff,
		}, nil
	case interface{ Options() *redis.ClusterOptions }:
		o := c.Options()
		return clientSettings{
			cluster:        true,
			contextTimeout: o.ContextTimeoutEnabled, read: o.ReadTimeout, write: o.WriteTimeout,
			retries: o.MaxRedirects, retriesOption: "MaxRedirects",
			minBackoff: o.MinRetryBackoff, maxBackoff: o.MaxRetryBackoff,
			readsFromReplicas: o.ReadOnly || o.RouteByLatency || o.RouteRandomly,
		}, nil
	case interface{ Options() *redis.RingOptions }:
		return clientSettings{}, errors.New("client is a redis.Ring, which loses records when a server fails;" +
			" use a Client, a FailoverClient or a ClusterClient")
	}
	return clientSettings{}, fmt.Errorf("client is a %T, whose options cannot be read; give it the method"+
		" Options() of *redis.Client or *redis.ClusterClient", client)
}

// validate reports every client option that could make a call outlast its deadline or read stale data.
func (l clientSettings) validate(minLease time.Duration) error {
	var errs []error
	refuse := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if !l.contextTimeout {
		refuse("client option ContextTimeoutEnabled is false, so calls would outlast their deadline; set it to true")
	}
	if l.write < 0 {
		refuse("client option WriteTimeout is -2, so calls would outlast their deadline; set it to 1s")
	}
	tries := time.Duration(l.retries) + 1
	switch {
	case l.read <= 0:
		refuse("client option ReadTimeout is off, so calls would wait for a silent server; set it to 1s")
	case l.read*tries >= minLease/3:
		refuse("client option ReadTimeout × (%s + 1) is %v × %d, want less than MinLease %v / 3; set ReadTimeout to 1s",
			l.retriesOption, l.read, tries, minLease)
	}
	if l.readsFromReplicas {
		refuse("client option ReadOnly, RouteByLatency or RouteRandomly is on, so commands may go to replicas," +
			" which lag behind; set them to false")
	}
	return errors.Join(errs...)
}
