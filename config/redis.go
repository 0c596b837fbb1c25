package config

import (
	"strconv"
	"time"
)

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

// checkTopology makes sure that the section clearly describes one server, a cluster or sentinels. Otherwise the
// Redis client would guess, and take several addresses for a cluster.
func (c Redis) checkTopology(r *report) {
	const path = "store.redis"
	sentinels := c.Sentinel.MasterName != ""
	switch {
	case len(c.Addrs) == 0:
		r.wrong(path+".addrs", "", "missing; want host:port of the server, the cluster's nodes or the sentinels")
	case c.Cluster && sentinels:
		r.wrong(path+".cluster", "true", "store.redis.sentinel.master_name is set too; want one of the two")
	case len(c.Addrs) > 1 && !c.Cluster && !sentinels:
		r.wrong(path+".addrs", strconv.Itoa(len(c.Addrs)),
			"several addresses need store.redis.cluster: true or store.redis.sentinel.master_name")
	case c.Cluster && c.DB != 0:
		r.wrong(path+".db", strconv.Itoa(c.DB), "a cluster has database 0 only")
	case !sentinels && (c.Sentinel.Username != "" || c.Sentinel.Password != ""):
		r.wrong(path+".sentinel.master_name", "", "missing; the sentinels' user and password need it")
	}
}
