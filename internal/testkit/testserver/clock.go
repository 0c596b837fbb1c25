package testserver

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

// clockLibrary replaces the function with which Redis reads the time. It adds one second for each byte of a file.
const clockLibrary = `
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <time.h>

int gettimeofday(struct timeval *tv, void *zone) {
	struct timespec now;
	struct stat ahead = {0};
	clock_gettime(CLOCK_REALTIME, &now);
	stat(getenv("CLOCK_FILE"), &ahead);
	tv->tv_sec = now.tv_sec + ahead.st_size;
	tv->tv_usec = now.tv_nsec / 1000;
	return 0;
}
`

// RedisWithClock is like [Redis], and also returns a function that sets the server's clock ahead of the machine's, by
// whole seconds. Only that process is affected. It needs Linux and gcc.
func RedisWithClock(t testing.TB) (s *Server, setAhead func(time.Duration)) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("SKIPPED: only Linux can give a server its own clock")
	}
	s = Redis(t)
	library := filepath.Join(t.TempDir(), "clock.so")
	gcc := exec.Command(lookPath(t, "gcc", "gcc"), "-shared", "-fPIC", "-o", library, "-x", "c", "-")
	gcc.Stdin = strings.NewReader(clockLibrary)
	if out, err := gcc.CombinedOutput(); err != nil {
		t.Fatalf("testserver: gcc: %v\n%s", err, out)
	}
	file := library + ".ahead"
	must(t, os.WriteFile(file, nil, 0o600))
	plain := s.command
	s.command = func(port string) *exec.Cmd {
		cmd := plain(port)
		cmd.Env = append(cmd.Environ(), "LD_PRELOAD="+library, "CLOCK_FILE="+file)
		return cmd
	}
	s.Restart()
	return s, func(d time.Duration) { must(t, os.Truncate(file, int64(d/time.Second))) }
}
