package config

import (
	"cmp"
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// errRedisURL does not quote the URL, which may contain a password.
var errRedisURL = errors.New("must be HOST:PORT or a URL such as redis://user:password@host:6379/0 (rediss:// for " +
	"TLS), as the only address and without ?options; in a file, put the URL in quotes; percent-encode special " +
	"characters in the password, or set it in DEDUP_STORE_REDIS_PASSWORD")

// invalidURL replaces a URL that cannot be read, so that printing the configuration cannot reveal its password. It is
// reported only if the store uses Redis.
const invalidURL = "(invalid URL)"

// SetRedisAddrs replaces the setting store.redis.addrs, as the variable DEDUP_STORE_REDIS_ADDRS does. The text is a
// list of host:port, or a URL such as rediss://user:password@host:6379/0, whose parts override the username, the
// password, the database and TLS. The values that an earlier URL has set no longer apply.
func (c *Config) SetRedisAddrs(text string) error {
	r := &c.Store.Redis
	if u := c.redisURL; u != nil {
		undo(&r.Username, u.after.Username, u.before.Username)
		undo(&r.Password, u.after.Password, u.before.Password)
		undo(&r.secretFiles, u.after.secretFiles, u.before.secretFiles)
		undo(&r.DB, u.after.DB, u.before.DB)
		undo(&r.TLS.Enabled, u.after.TLS.Enabled, u.before.TLS.Enabled)
	}
	r.Addrs = settings.SplitList(text)
	_, err := c.expandRedisURL()
	return err
}

// urlChange holds the Redis settings before and after a URL was applied.
type urlChange struct{ before, after Redis }

// undo restores a value, unless the program has changed it since.
func undo[T comparable](value *T, after, before T) {
	if *value == after {
		*value = before
	}
}

// readRedisURL expands a URL in store.redis.addrs. One in the variable overrides the other settings. One in the file
// must agree with them, because it cannot override a variable.
func (c *Config) readRedisURL(r *report) {
	const path = "store.redis.addrs"
	change, _ := c.expandRedisURL() // Redis.check reports an invalid URL.
	if change == nil || os.Getenv(envName(path)) != "" {
		return
	}
	const conflict = "the URL conflicts with store.redis.%s; set that value in only one place"
	switch old, now := change.before, change.after; {
	case differ(now.Username, old.Username):
		r.wrong(path, "", conflict, "username")
	case differ(now.Password, old.Password):
		r.wrong(path, "", conflict, "password or password_file")
	case now.DB != old.DB && c.IsSet("store.redis.db"):
		r.wrong(path, "", conflict, "db")
	case now.TLS.Enabled != old.TLS.Enabled && c.IsSet("store.redis.tls.enabled"):
		r.wrong(path, "", conflict, "tls.enabled")
	case now.Password != old.Password:
		r.warn(path, "%s; prefer DEDUP_STORE_REDIS_PASSWORD or a file named by store.redis.password_file", secretInFile)
	}
}

// expandRedisURL moves the parts of a URL in store.redis.addrs to their own settings. It returns nil if there is none.
func (c *Config) expandRedisURL() (*urlChange, error) {
	r := &c.Store.Redis
	c.redisURL = nil
	if !strings.Contains(strings.Join(r.Addrs, ""), "://") {
		return nil, nil
	}
	u, hasDB, err := parseRedisURL(r.Addrs[0])
	if err != nil || len(r.Addrs) > 1 {
		r.Addrs = []string{invalidURL}
		return nil, errRedisURL
	}
	r.Addrs = u.Addrs
	before := *r
	r.Username = cmp.Or(u.Username, r.Username)
	if u.Password != "" {
		r.Password = u.Password
		r.secretFiles = secretFiles{}
	}
	r.TLS.Enabled = u.TLS.Enabled || r.TLS.Enabled
	if hasDB {
		r.DB = u.DB
	}
	c.redisURL = &urlChange{before, *r}
	return c.redisURL, nil
}

// differ reports whether both values are set, and are not equal.
func differ[T ~string](a, b T) bool { return a != "" && b != "" && a != b }

// parseRedisURL returns the settings that a URL contains. It does not use the Redis client's parser, because this
// package links no client. It rejects ? and #, which would turn the start of a password into the address.
func parseRedisURL(text string) (r Redis, hasDB bool, _ error) {
	u, err := settings.ParseURL(text)
	if err != nil || (u.Scheme != "redis" && u.Scheme != "rediss") || strings.ContainsAny(text, "?#") {
		return r, false, errRedisURL
	}
	address := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "6379"))
	db := strings.Trim(u.Path, "/")
	r.DB, err = strconv.Atoi(cmp.Or(db, "0"))
	if err != nil || !isAddress(address) {
		return r, false, errRedisURL
	}
	password, _ := u.User.Password()
	r.Addrs = []string{address}
	r.Username = u.User.Username()
	r.Password = Secret(password)
	r.TLS.Enabled = u.Scheme == "rediss"
	return r, db != "", nil
}

func (c Redis) check(r *report) {
	const path = "store.redis"
	if slices.Contains(c.Addrs, invalidURL) {
		r.wrong(path+".addrs", "", "%v", errRedisURL)
	} else {
		r.addresses(path+".addrs", c.Addrs)
	}
	if !c.JavaCompatible {
		r.notZero(path+".prefix", c.Prefix)
	}
	r.between(path+".db", c.DB, 0, 1<<31-1)
	c.checkTopology(r)
	r.between(path+".pool_size", c.PoolSize, 0, 100_000)
	r.atLeast(path+".dial_timeout", c.DialTimeout, time.Millisecond)
	r.atLeast(path+".read_timeout", c.ReadTimeout, time.Millisecond)
	c.TLS.check(path+".tls", r)
}

// checkTopology checks that the section clearly describes one server, a cluster or sentinels. Otherwise the Redis
// client would guess, and treat several addresses as a cluster.
func (c Redis) checkTopology(r *report) {
	const path = "store.redis"
	sentinels := c.Sentinel.MasterName != ""
	switch {
	case len(c.Addrs) == 0:
		r.wrong(path+".addrs", "", "required; set it to the host:port of the server, the cluster nodes or the sentinels")
	case c.Cluster && sentinels:
		r.wrong(path+".cluster", "true", "store.redis.sentinel.master_name is also set; use only one of them")
	case len(c.Addrs) > 1 && !c.Cluster && !sentinels:
		r.wrong(path+".addrs", strconv.Itoa(len(c.Addrs)),
			"multiple addresses require store.redis.cluster: true or store.redis.sentinel.master_name")
	case c.Cluster && c.DB != 0:
		r.wrong(path+".db", strconv.Itoa(c.DB), "a cluster only supports database 0")
	case !sentinels && (c.Sentinel.Username != "" || c.Sentinel.Password != ""):
		r.wrong(path+".sentinel.master_name", "", "required when a sentinel username or password is set")
	}
}
