package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// errRedisURL does not quote the URL, which may contain a password.
var errRedisURL = errors.New("must be HOST:PORT or a URL such as redis://user:password@host:6379/0 (rediss:// for " +
	"TLS), without ?options; in a file, put the URL in quotes; percent-encode special characters in the password, or " +
	"set it in DEDUP_STORE_REDIS_PASSWORD")

// SetRedisAddrs replaces the setting store.redis.addrs, as the variable DEDUP_STORE_REDIS_ADDRS does. The text is a
// list of host:port, or a URL such as rediss://user:password@host:6379/0. A URL also sets the username, the password,
// the database and TLS, and it is an error if one of those already has a different value.
func (c *Config) SetRedisAddrs(text string) error {
	if old := c.beforeURL; old != nil { // The previous URL's values belong to the previous server.
		r := &c.Store.Redis
		r.Username = old.Username
		r.Password = old.Password
		r.DB = old.DB
		r.TLS.Enabled = old.TLS.Enabled
	}
	return c.setRedisAddrs(settings.SplitList(text))
}

// readRedisURL moves the parts of a URL in store.redis.addrs to their own settings.
func (c *Config) readRedisURL(r *report) {
	const path = "store.redis.addrs"
	password := c.Store.Redis.Password
	if err := c.setRedisAddrs(c.Store.Redis.Addrs); err != nil {
		r.wrong(path, "", "%v", err)
	}
	if c.Store.Redis.Password != password && os.Getenv(envName(path)) == "" {
		r.warn(path, "%s; prefer DEDUP_STORE_REDIS_PASSWORD or a file named by store.redis.password_file", secretInFile)
	}
}

// setRedisAddrs stores only the host:port of a URL, and no address after an error, so that printing the configuration
// cannot reveal a password.
func (c *Config) setRedisAddrs(list []string) error {
	c.beforeURL = nil
	c.Store.Redis.Addrs = list
	if !strings.Contains(strings.Join(list, ""), "://") {
		return nil
	}
	c.Store.Redis.Addrs = nil
	if len(list) > 1 {
		return errors.New("a URL must be the only address; in a file, put it in quotes; list several servers as host:port")
	}
	return c.applyRedisURL(list[0])
}

func (c *Config) applyRedisURL(text string) error {
	u, hasDB, err := parseRedisURL(text)
	if err != nil {
		return err
	}
	old := c.Store.Redis
	const conflict = "the URL conflicts with store.redis.%s; set that value in only one place"
	switch {
	case differ(u.Username, old.Username):
		return fmt.Errorf(conflict, "username")
	case differ(u.Password, old.Password):
		return fmt.Errorf(conflict, "password or password_file")
	case hasDB && u.DB != old.DB && (old.DB != 0 || c.IsSet("store.redis.db")):
		return fmt.Errorf(conflict, "db")
	case u.TLS.Enabled && !old.TLS.Enabled && c.IsSet("store.redis.tls.enabled"):
		return fmt.Errorf(conflict, "tls.enabled")
	}
	c.beforeURL = &old
	r := &c.Store.Redis
	r.Addrs = u.Addrs
	r.Username = cmp.Or(u.Username, old.Username)
	r.Password = cmp.Or(u.Password, old.Password)
	r.DB = cmp.Or(u.DB, old.DB)
	r.TLS.Enabled = u.TLS.Enabled || old.TLS.Enabled
	return nil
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
	r.addresses(path+".addrs", c.Addrs)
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
