package testserver

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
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
	run := func(class, file, more string) {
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
	}
	port := freePort(t)
	run("namesrv.NamesrvStartup", "services/namesrv.conf", fmt.Sprintf("listenPort=%d\n", port))
	run("broker.BrokerStartup", "services/broker.conf", // Without the timer, 5.3.3 cannot delete topics.
		"brokerName=broker-a\nlistenPort=0\nhaListenPort=0\ntimerWheelEnable=true\nnamesrvAddr="+loopback(port))
	return loopback(port)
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
