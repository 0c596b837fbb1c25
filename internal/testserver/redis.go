package testserver

import (
	"bufio"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"testing"
	"time"
)

// RedisServer is a private redis-server process. Its methods fail the test if they do
// not work; they are not safe for concurrent use.
type RedisServer struct {
	t        testing.TB
	port     int
	args     []string
	readyLog string   // the log text that shows that the server is ready
	proc     *process // nil after Kill
}

const readyLog = "Ready to accept connections"

// Redis starts a redis-server on a free loopback port with a folder of its own,
// and stops it when the test ends. It keeps nothing on disk unless args say so.
// args are redis-server options such as "--appendonly", "yes"; with
// "--tls-cert-file" among them the port speaks TLS only.
//
// Without redis-server in PATH it skips the test and says so; with
// DEDUP_TEST_STRICT=1 it fails it instead.
func Redis(t testing.TB, args ...string) *RedisServer {
	t.Helper()
	needRedis(t)
	base := append(baseOptions(t.TempDir()), args...)
	return startAll(t, func() []*RedisServer {
		return []*RedisServer{{t: t, port: freePort(t), args: base, readyLog: readyLog}}
	})[0]
}

// needRedis skips or fails the test if redis-server cannot be started.
func needRedis(t testing.TB) {
	t.Helper()
	skipIfDisabled(t)
	if _, err := exec.LookPath("redis-server"); err != nil {
		noServer(t, "redis-server is not in PATH; install the package redis-server or run scripts/test.sh")
	}
}

// skipIfDisabled skips the test under go test -short or DEDUP_TEST_SERVERS=none.
func skipIfDisabled(t testing.TB) {
	t.Helper()
	if os.Getenv("DEDUP_TEST_SERVERS") == "none" {
		noServer(t, "DEDUP_TEST_SERVERS is none; unset it or run scripts/test.sh")
	}
	if testing.Short() {
		t.Skip("SKIPPED, NO SERVER: go test -short starts no servers")
	}
}

func noServer(t testing.TB, hint string) {
	t.Helper()
	if os.Getenv("DEDUP_TEST_STRICT") == "1" {
		t.Fatalf("NO SERVER and DEDUP_TEST_STRICT=1: %s", hint)
	}
	t.Skipf("SKIPPED, NO SERVER: %s", hint)
}

// baseOptions returns the redis-server options that bind to loopback and turn persistence off.
func baseOptions(dir string) []string {
	return []string{"--bind", "127.0.0.1", "--dir", dir, "--save", "", "--appendonly", "no"}
}

// startAll starts the servers that newServers returns, and stops them when the test ends. If a server does not
// start, for example because its port was taken, startAll tries again with new servers.
func startAll(t testing.TB, newServers func() []*RedisServer) []*RedisServer {
	t.Helper()
	var broken *RedisServer
	for range 5 {
		servers := newServers()
		for _, s := range servers {
			t.Cleanup(s.Kill)
			s.start()
		}
		i := slices.IndexFunc(servers, func(s *RedisServer) bool { return !s.proc.await(s.readyLog) })
		if i < 0 {
			return servers
		}
		broken = servers[i]
		for _, s := range servers {
			s.proc.kill()
		}
	}
	t.Fatalf("testserver: redis-server did not start:\n%s", broken.proc.output())
	return nil
}

func (s *RedisServer) start() {
	s.t.Helper()
	s.proc = start(s.t, exec.Command("redis-server", s.command()...))
}

// command returns the arguments of redis-server. The port comes last, because a sentinel's first argument must
// be its configuration file.
func (s *RedisServer) command() []string {
	port := strconv.Itoa(s.port)
	if slices.Contains(s.args, "--tls-cert-file") {
		return slices.Concat(s.args, []string{"--port", "0", "--tls-port", port})
	}
	return slices.Concat(s.args, []string{"--port", port})
}

// Addr is the server's host:port. It stays the same over Restart.
func (s *RedisServer) Addr() string { return loopback(s.port) }

// Kill ends the process at once, as kill -9 does, and returns when it is gone.
func (s *RedisServer) Kill() {
	if s.proc != nil {
		s.proc.kill()
		s.proc = nil
	}
}

// Restart kills the server if it runs and starts it again on the same port and
// folder. It returns when the server has loaded its data.
func (s *RedisServer) Restart() {
	s.t.Helper()
	s.Kill()
	s.start()
	if !s.proc.await(s.readyLog) {
		s.t.Fatalf("testserver: redis-server did not start again:\n%s", s.proc.output())
	}
}

// Pause freezes the process: connections stay open and nothing is answered.
func (s *RedisServer) Pause() {
	s.t.Helper()
	s.proc.signal(s.t, Freeze)
}

// Resume lets a paused process go on; what was sent meanwhile is then answered.
func (s *RedisServer) Resume() {
	s.t.Helper()
	s.proc.signal(s.t, Thaw)
}

// configure sends one inline command, and fails the test unless the server answers OK.
func (s *RedisServer) configure(command string) {
	s.t.Helper()
	conn, err := net.DialTimeout("tcp", s.Addr(), 10*time.Second)
	if err != nil {
		s.t.Errorf("testserver: %s: %v", command, err)
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second)) // On a broken connection the read below fails, too.
	_, _ = io.WriteString(conn, command+"\r\n")
	if answer, err := bufio.NewReader(conn).ReadString('\n'); answer != "+OK\r\n" {
		s.t.Errorf("testserver: %s: %q, %v", command, answer, err)
	}
}
