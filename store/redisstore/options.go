package redisstore

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Options are the settings of a [Store]. The zero value uses the defaults.
type Options struct {
	// Prefix begins the name of every record. Stores with different prefixes
	// do not share records. Letters, digits and _ . : / - only. Default "dedup:".
	Prefix string

	// MinLease is the shortest lease that your policies set. Leases are renewed
	// after a third of their time, so the Store fits all tries of a call into a third
	// of MinLease. Claims with a shorter lease still work. Default 30 s.
	MinLease time.Duration

	// AllowEviction makes Check accept a server that removes records when its
	// memory is full. Keys whose records were removed run again.
	AllowEviction bool

	// NoInfo is for servers and proxies that refuse the command INFO: the Store never
	// sends it. Deduplication works as before, but Check cannot see whether the server
	// evicts records; see "Servers without INFO" in the package comment.
	NoInfo bool

	// Compact turns on compact records, which keep a done key in about 27 bytes instead of 200. Scan then omits keys
	// that have been done for more than 30 seconds. Set it to the number of done keys that you expect under Prefix:
	// messages a second times the retention in seconds. Half or four times the true number works, too. You can set,
	// change and remove it while consumers run; see "Compact records" in the package comment. Default 0: off.
	Compact int
}

// ClientOptions returns the client options with which a Store is fastest, for the server
// at address, host:port. Add what your server needs, such as Username, Password and
// TLSConfig. A client that you already have works, too.
func ClientOptions(address string) *redis.Options {
	return &redis.Options{
		Addr:                  address,
		ContextTimeoutEnabled: true,                      // calls end with their context's deadline
		ReadTimeout:           settings.RedisReadTimeout, // × (MaxRetries + 1) must be below a third of the lease
		Protocol:              2,                         // with RESP3 the client checks for push messages before every reply
		DialerRetries:         1,                         // otherwise a refused connection looks like a timeout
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
	if o.Compact < 0 || o.Compact > settings.RedisMaxCompact {
		errs = append(errs, fmt.Errorf("Options.Compact is %d, want the expected number of done keys, at most %d,"+
			" or 0 for off", o.Compact, settings.RedisMaxCompact))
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
	minBackoff, maxBackoff time.Duration
	readsFromReplicas      bool

	// The following two fields are computed by [clientSettings.fitted].
	timeout    time.Duration // how long one try waits for its answer
	background bool          // the client would wait too long, so round trips run in goroutines
}

// settingsOf reads the options of a client. go-redis has already applied its defaults, so a timeout of 0 means
// "off", and a negative timeout means that no deadline is ever set on the connection.
func settingsOf(client redis.UniversalClient) (clientSettings, error) {
	if v := reflect.ValueOf(client); client == nil || (v.Kind() == reflect.Pointer && v.IsNil()) {
		return clientSettings{}, errors.New("client is nil")
	}
	switch c := client.(type) {
	case interface{ Options() *redis.Options }:
		o := c.Options()
		return clientSettings{
			server:         o.Addr,
			contextTimeout: o.ContextTimeoutEnabled, read: o.ReadTimeout, write: o.WriteTimeout,
			retries:    o.MaxRetries,
			minBackoff: o.MinRetryBackoff, maxBackoff: o.MaxRetryBackoff,
		}, nil
	case interface{ Options() *redis.ClusterOptions }:
		o := c.Options()
		return clientSettings{
			cluster:        true,
			contextTimeout: o.ContextTimeoutEnabled, read: o.ReadTimeout, write: o.WriteTimeout,
			retries:    o.MaxRedirects,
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

// fitted returns the settings with timeout, background and retries adjusted to minLease. All tries of a renewal must
// fit into a third of the lease, so that the lease does not expire because of one dead connection. If the client's
// options do not ensure that, or if the client ignores deadlines, the Store enforces the timeout itself.
func (l clientSettings) fitted(minLease time.Duration) clientSettings {
	l.timeout = l.read
	l.background = !l.contextTimeout
	if l.read > 0 && l.read < minLease/3 && l.read*time.Duration(l.retries+1) < minLease/3 {
		return l
	}
	const maxRetries = 3 // more tries would leave too little time for each
	l.retries = min(l.retries, maxRetries)
	l.timeout = minLease / 3 / time.Duration(l.retries+2)
	l.background = true // One share is left for the backoff.
	if l.read > 0 {
		l.timeout = min(l.timeout, l.read)
	}
	return l
}

// validate reports every client option that could keep a connection waiting forever or read stale data.
func (l clientSettings) validate() error {
	var errs []error
	refuse := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	for _, t := range []struct {
		option string
		value  time.Duration
	}{{"ReadTimeout", l.read}, {"WriteTimeout", l.write}} {
		if t.value < 0 || (t.value == 0 && !l.contextTimeout) {
			refuse("client option %s is off, so a silent server would block connections forever; set it to 1s,"+
				" or to 0 for the default", t.option)
		}
	}
	if l.readsFromReplicas {
		refuse("client option ReadOnly, RouteByLatency or RouteRandomly is on, so commands may go to replicas," +
			" which lag behind; set them to false")
	}
	return errors.Join(errs...)
}
