package testserver

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
)

const (
	clusterReadyLog = "Cluster state changed: ok"
	syncedLog       = "<-> REPLICA sync: Finished with success" // Valkey says "primary" where Redis says "master".
	slots           = 16384
)

// RedisCluster is a private Redis Cluster.
type RedisCluster struct {
	Masters  []*Server // each with an equal share of the slots, in order
	Replicas []*Server // Replicas[i] replicates Masters[i]
}

// Cluster is like [Redis], but starts a Redis Cluster (7.0 or later). It returns when the cluster is ready and its
// replicas are in sync. An unresponsive node counts as failed after 15 s, or sooner after [RedisCluster.Watch].
// Promoting a replica takes a majority of the masters, that is, two of three. args are passed to every node.
//
// A node that restarts takes two seconds to become ready again.
func Cluster(t testing.TB, masters, replicas int, args ...string) *RedisCluster {
	t.Helper()
	skipIfDisabled(t, tier.Full)
	nodes := startAll(t, func() []*Server { return newClusterNodes(t, masters, replicas, args) })
	for _, s := range nodes[masters:] {
		s.wantLog(syncedLog)
	}
	return &RedisCluster{Masters: nodes[:masters], Replicas: nodes[masters:]}
}

// Watch makes a node count as failed after it is unresponsive for a second. Call it only just before failing a node,
// because on a busy machine a healthy node can be unresponsive for that long.
func (c *RedisCluster) Watch() {
	for _, s := range slices.Concat(c.Masters, c.Replicas) {
		if s.proc != nil {
			s.configure("config set cluster-node-timeout 1000")
		}
	}
}

// Addrs returns the addresses of the nodes that started as masters.
func (c *RedisCluster) Addrs() []string { return addrs(c.Masters) }

func newClusterNodes(t testing.TB, masters, replicas int, args []string) []*Server {
	t.Helper()
	var nodes []*Server
	var dirs []string
	var lines [][2]string // each node's line in nodes.conf, split where the flag "myself" goes
	for i := range masters + replicas {
		dir := t.TempDir()
		port := freePort(t)
		bus := freePort(t)
		options := append(baseOptions(dir), "--cluster-enabled", "yes", "--cluster-port", strconv.Itoa(bus),
			"--repl-diskless-sync", "no")
		nodes = append(nodes, newRedis(t, port, clusterReadyLog, append(options, args...)))
		dirs = append(dirs, dir)
		role := "master -"
		shard := nodeID(i) // Without it, Valkey leaves the node itself out of CLUSTER SHARDS.
		share := fmt.Sprintf("%d-%d", i*slots/masters, (i+1)*slots/masters-1)
		if i >= masters {
			shard = nodeID(i - masters)
			role = "slave " + shard
			share = ""
		}
		lines = append(lines, [2]string{
			fmt.Sprintf("%s 127.0.0.1:%d@%d,,shard-id=%s ", nodeID(i), port, bus, shard),
			fmt.Sprintf("%s 0 0 %d connected %s\n", role, i+1, share),
		})
	}
	for i, dir := range dirs {
		writeNodes(t, dir, lines, i)
	}
	return nodes
}

// writeNodes writes nodes.conf for the node with index self, so that the node knows the whole cluster when it
// first starts.
func writeNodes(t testing.TB, dir string, lines [][2]string, self int) {
	t.Helper()
	var b strings.Builder
	for i, line := range lines {
		b.WriteString(line[0])
		if i == self {
			b.WriteString("myself,")
		}
		b.WriteString(line[1])
	}
	fmt.Fprintf(&b, "vars currentEpoch %d lastVoteEpoch 0\n", len(lines))
	must(t, os.WriteFile(filepath.Join(dir, "nodes.conf"), []byte(b.String()), 0o600))
}

// nodeID returns the 40-digit ID of the cluster node or sentinel with index i.
func nodeID(i int) string { return fmt.Sprintf("%040x", i+1) }

func addrs(servers []*Server) []string {
	var all []string
	for _, s := range servers {
		all = append(all, s.Addr())
	}
	return all
}
