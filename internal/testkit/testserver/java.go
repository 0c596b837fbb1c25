package testserver

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// JavaClient returns a command that runs scripts/javaclient/Client.java, which explains the arguments. If Java is not
// configured, the test is skipped, or fails with DEDUP_TEST_STRICT=1.
func JavaClient(t testing.TB, arguments ...string) *exec.Cmd {
	t.Helper()
	program := javaCommand(t, append([]string{script(t, "javaclient/Client.java")}, arguments...)...)
	program.Stderr = os.Stderr
	return program
}

// RocketMQ starts a name server and the broker "broker-a" with more environment variables, and returns the name
// server's address. It needs Java, like [JavaClient].
func RocketMQ(t testing.TB, environment ...string) (nameServer string) {
	t.Helper()
	nameServer = startNameServer(t, "", environment...)
	startBroker(t, nameServer, "listenPort=0\nhaListenPort=0\n", environment...)
	return nameServer
}

// ReplicatedBroker is the broker "broker-a" as a master and a replica in controller mode. Once the replica is in sync,
// a send waits for it, and it takes over if the master is killed.
type ReplicatedBroker struct {
	NameServer, Controller, Master, Replica string // as host:port

	Link *Proxy // between the replica and the master

	master *process
}

// RocketMQWithReplica starts a name server with a controller, a master and a replica. It does not wait until the
// replica is in sync. It needs Java, like [JavaClient].
func RocketMQWithReplica(t testing.TB) *ReplicatedBroker {
	t.Helper()
	b := &ReplicatedBroker{Controller: loopback(freePort(t))}
	b.NameServer = startNameServer(t, "enableControllerInNamesrv=true\nmappedFileSize=4194304\n"+
		"controllerDLegerGroup=test\ncontrollerDLegerSelfId=n0\ncontrollerDLegerPeers=n0-"+b.Controller+"\n")
	// With the long timeouts, a busy machine causes no failover, and the master does not give up on the replica.
	const settings = "enableControllerMode=true\nallAckInSyncStateSet=true\ncontrollerHeartBeatTimeoutMills=600000\n" +
		"haMaxTimeSlaveNotCatchup=600000\nhaHousekeepingInterval=600000\nslaveTimeout=600000\n" +
		"controllerAddr=%s\nlistenPort=%d\nhaListenPort=%d\nbrokerIP2=%s\n"

	// A master announces the replication port that it listens on, so the proxy needs that port on another address.
	const linkHost = "127.0.0.2"
	linkPort := freePort(t)
	b.Link = &Proxy{
		t: t, addr: net.JoinHostPort(linkHost, strconv.Itoa(linkPort)), targets: []string{loopback(linkPort)},
		done: make(chan struct{}), conns: map[net.Conn]struct{}{},
	}
	b.Link.open()
	t.Cleanup(b.Link.close)

	port := freeBrokerPort(t)
	b.Master = loopback(port)
	b.master = startBroker(t, b.NameServer, fmt.Sprintf(settings, b.Controller, port, linkPort, linkHost))
	port = freeBrokerPort(t)
	b.Replica = loopback(port)
	startBroker(t, b.NameServer, fmt.Sprintf(settings, b.Controller, port, freePort(t), "127.0.0.1"))
	return b
}

// KillMaster ends the master as a crash would.
func (b *ReplicatedBroker) KillMaster() { b.master.kill() }

func startNameServer(t testing.TB, settings string, environment ...string) (addr string) {
	t.Helper()
	port := freePort(t)
	settings += fmt.Sprintf("listenPort=%d\n", port)
	startJavaServer(t, "namesrv.NamesrvStartup", "services/namesrv.conf", settings, environment)
	return loopback(port)
}

func startBroker(t testing.TB, nameServer, settings string, environment ...string) *process {
	t.Helper()
	// Without the timer, 5.3.3 cannot delete topics.
	settings += "brokerName=broker-a\ntimerWheelEnable=true\nnamesrvAddr=" + nameServer
	return startJavaServer(t, "broker.BrokerStartup", "services/broker.conf", settings, environment)
}

// startJavaServer starts a name server or a broker. Its settings are a file under scripts, with more appended.
func startJavaServer(t testing.TB, class, file, more string, environment []string) *process {
	t.Helper()
	settings, err := os.ReadFile(script(t, file))
	must(t, err)
	home := t.TempDir()
	file = filepath.Join(home, "server.conf")
	must(t, os.WriteFile(file, append(settings, more...), 0o600))
	cmd := javaCommand(t, "-Xmx256m", "-Djava.net.preferIPv4Stack=true", "-Drocketmq.home.dir="+home,
		"--add-opens=java.base/java.nio=ALL-UNNAMED", "--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
		"--add-exports=java.base/jdk.internal.ref=ALL-UNNAMED", "org.apache.rocketmq."+class, "-c", file)
	cmd.Cancel = nil                                          // The test's cleanup functions still need the server.
	cmd.Dir = filepath.Dir(os.Getenv("DEDUP_TEST_JAVA_JARS")) // services.sh builds loopback.so there.
	cmd.Env = slices.Concat(os.Environ(), environment, []string{"LD_PRELOAD=./loopback.so"})
	p := start(t, cmd)
	t.Cleanup(p.kill)
	if !p.await("boot success") {
		t.Fatalf("%s did not start:\n%s", class, p.output())
	}
	return p
}

// freeBrokerPort is like freePort, but also reserves the port two below, on which a broker listens as well.
func freeBrokerPort(t testing.TB) int {
	t.Helper()
	reserved := map[int]bool{}
	for { // This takes about 140 tries.
		port := freePort(t)
		if reserved[port-2] {
			return port
		}
		reserved[port] = true
	}
}

// javaCommand returns a command that runs Java with RocketMQ's jars.
func javaCommand(t testing.TB, arguments ...string) *exec.Cmd {
	t.Helper()
	java := os.Getenv("DEDUP_TEST_JAVA")
	jars := os.Getenv("DEDUP_TEST_JAVA_JARS")
	if java == "" || jars == "" {
		const remedy = "set DEDUP_TEST_JAVA to a JDK's java and DEDUP_TEST_JAVA_JARS to a folder with the Java client, " +
			"or run scripts/test.sh full, which sets both"
		if os.Getenv("DEDUP_TEST_STRICT") == "1" {
			t.Fatal("NO JAVA CLIENT: " + remedy)
		}
		t.Skip("SKIPPED, NO JAVA CLIENT: " + remedy)
	}
	return exec.CommandContext(t.Context(), java, append([]string{
		"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.home=" + t.TempDir(),
		"-Drmq.logback.configurationFile=" + script(t, "services/logback.xml"), "-cp", filepath.Join(jars, "*"),
	}, arguments...)...)
}

// script returns the path of a file in the folder scripts.
func script(t testing.TB, name string) string {
	t.Helper()
	workFile, err := exec.Command("go", "env", "GOWORK").Output()
	if err != nil {
		t.Fatalf("find the root of the repository: %v", err)
	}
	return filepath.Join(filepath.Dir(strings.TrimSpace(string(workFile))), "scripts", name)
}
